/**
 * Delays requests that arrive during a handover, after the old leader closed the partition and before the new one has
 * it. They wait briefly on either broker. Then the new leader serves them, or the old one can name the new leader. A
 * client that gets an error without that hint backs off and refreshes its metadata, which takes much longer than the
 * handover. A Produce request that also has records for a served partition does not wait.
 */
import type { Clock } from "../../../base/clock.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import { OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";
import type { Cluster } from "../leadership/cluster_view.ts";
import type { Partitions } from "../partitions.ts";

/** How long a request waits. */
const TIMEOUT_MS = 300;
/**
 * After a wait times out (e.g. the controller died), requests do not wait for this long. They would delay requests for
 * other partitions on the same connection.
 */
const COOLDOWN_MS = 5000;

/** Lets requests wait for a handover to finish. */
export class HandoverWaits {
  #cooldownUntilMs = -Infinity;

  constructor(
    private readonly broker: {
      nodeId: number;
      cluster: Cluster;
      clock: Clock;
      session: Session;
      partitions: Partitions;
    },
  ) {}

  /**
   * Waits until a partition that this broker does not serve has its next leader, or a short timeout passes. Returns
   * null if there is nothing to wait for.
   */
  settled(topic: string, index: number): Promise<void> | null {
    const { nodeId, cluster, clock, session, partitions } = this.broker;
    // Do not wait for a shard: it loads after the move, and no assignment signals the end of loading.
    if (topic === OFFSETS_TOPIC) return null;
    const leadership = cluster.leadershipOf(topic, index);
    if (leadership === null || (leadership.nodeId !== nodeId && leadership.movesTo !== nodeId)) return null;
    if (!session.isValid() || clock.monotonicMs() < this.#cooldownUntilMs) return null;
    const closed = partitions.get(topic, index);
    // After a move between data folders, this broker leads it again under the same epoch.
    const isLedAgain = () => (partitions.get(topic, index) ?? closed) !== closed;
    const hasMoved = () => cluster.leadershipOf(topic, index)?.leaderEpoch !== leadership.leaderEpoch || isLedAgain();
    return cluster.eventually(hasMoved, TIMEOUT_MS).then((moved) => {
      if (!moved) this.#cooldownUntilMs = clock.monotonicMs() + COOLDOWN_MS;
    });
  }
}
