/** What each broker has measured. A slow or dead broker must not hold up a page, least of all during its failover. */

import { finishesWithin, systemClock } from "../../../base/clock.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { partitionKey } from "../../../partition_state.ts";
import { OtherRelease } from "../../operations/call.ts";
import { type BrokerStatus, brokerStatus, nullIfUnknown } from "../../operations/status.ts";
import type { Move, Rates } from "../api.ts";

const MAX_WAIT_MS = 300;
/** An earlier answer no longer stands in for one that has taken this long. */
const SILENT_MS = 3000;
const KEPT_MOVES = 1000;

/** A broker's latest answer to one question. */
interface Latest {
  status: BrokerStatus | null;
  asking: Promise<void> | null;
  /** Monotonic. */
  askedMs: number;
}

type Wanted = Parameters<typeof brokerStatus>[2];

export function totalRates(topics: BrokerStatus["topics"]): Rates {
  return topics.reduce((sum, one) => ({
    bytesIn: sum.bytesIn + one.bytesInPerSecond,
    bytesOut: sum.bytesOut + one.bytesOutPerSecond,
    messagesIn: sum.messagesIn + one.recordsInPerSecond,
  }), { bytesIn: 0, bytesOut: 0, messagesIn: 0 });
}

export class Measurements {
  /** The latest first. Kept here, since a broker forgets its moves when it restarts. */
  moves: Move[] = [];
  readonly #latest = new Map<string, Latest>();
  readonly #silent = new Set<number>();
  /** During a rolling upgrade, a broker of the other release serves clients, but tells nothing. */
  readonly #ofOtherRelease = new Set<number>();
  readonly #lastMoveMs = new Map<number, number>();

  constructor(private readonly use: <T>(run: (client: ClusterClient) => Promise<T>) => Promise<T>) {}

  /** Returns the status of the brokers that answer, by node id, and updates {@link moves}. */
  async statuses(nodeIds: readonly number[], wanted: Wanted = {}): Promise<Map<number, BrokerStatus>> {
    const statuses = new Map<number, BrokerStatus>();
    await Promise.all(nodeIds.map(async (nodeId) => {
      const key = JSON.stringify([nodeId, wanted]);
      const latest = this.#latest.get(key) ?? { status: null, asking: null, askedMs: 0 };
      this.#latest.set(key, latest);
      if (latest.asking === null) {
        latest.askedMs = systemClock.monotonicMs();
        latest.asking = this.#ask(nodeId, wanted).then((status) =>
          void Object.assign(latest, { status, asking: null })
        );
      }
      const hasAnswered = await finishesWithin(systemClock, MAX_WAIT_MS, latest.asking);
      const isLate = !hasAnswered && systemClock.monotonicMs() - latest.askedMs > SILENT_MS;
      if (isLate) latest.status = null;
      if (isLate || (hasAnswered && latest.status === null && !this.#ofOtherRelease.has(nodeId))) {
        this.#silent.add(nodeId);
      } else if (hasAnswered) this.#silent.delete(nodeId);
      if (latest.status !== null) statuses.set(nodeId, latest.status);
    }));
    return statuses;
  }

  /** Returns whether a broker has failed to give its status when it was last asked. */
  isSilent(nodeId: number): boolean {
    return this.#silent.has(nodeId);
  }

  async #ask(to: number, wanted: Wanted): Promise<BrokerStatus | null> {
    const movesSinceMs = this.#lastMoveMs.get(to) ?? 0;
    const status = await this.use((client) => brokerStatus(client, to, { ...wanted, movesSinceMs })).catch((error) => {
      if (error instanceof OtherRelease) this.#ofOtherRelease.add(to);
      else this.#ofOtherRelease.delete(to);
      return null;
    });
    const moves = (status?.moves ?? []).map(({ topic, partition, fromNodeId: from, cause, atMs, unavailableMs }) => (
      { topic, partition, from, to, cause, atMs, unavailableMs: nullIfUnknown(unavailableMs) }
    ));
    if (moves.length > 0) this.#lastMoveMs.set(to, moves.at(-1)!.atMs);
    const distinct = new Map([...this.moves, ...moves].map((one) => [`${partitionKey(one)} ${one.atMs}`, one]));
    this.moves = [...distinct.values()].sort((a, b) => b.atMs - a.atMs).slice(0, KEPT_MOVES);
    return status;
  }
}
