/** What each broker has measured. A slow or dead broker must not hold up a page, least of all during its failover. */

import type { ClusterClient } from "../../cli/client/cluster_client.ts";
import { type BrokerStatus, brokerStatus } from "../../cli/client/status.ts";
import { partitionKey } from "../../lib/cluster/assignment.ts";
import { finishesWithin, systemClock } from "../../lib/clock.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../lib/protocol/messages/describe_log_dirs.ts";
import type { Move, Rates } from "../api.ts";

const PATIENCE_MS = 300;
const MAX_AGE_MS = 30_000;
const KEPT_MOVES = 1000;

/** A broker's latest answer to one question. */
interface Latest {
  value: unknown;
  asking: Promise<void> | null;
  dueMs: number;
}

/** Turns the protocol's -1 for "unknown" into null. */
export function known(value: number): number | null {
  return value < 0 ? null : value;
}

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
  readonly #lastMoveMs = new Map<number, number>();

  constructor(private readonly use: <T>(run: (client: ClusterClient) => Promise<T>) => Promise<T>) {}

  /** Returns the status of the brokers that answer, by node id, and updates {@link moves}. */
  statuses(nodeIds: readonly number[], includeGroups = false): Promise<Map<number, BrokerStatus>> {
    return this.#askAll(`status ${includeGroups}`, nodeIds, 0, async (client, to) => {
      const status = await brokerStatus(client, to, { includeGroups, movesSinceMs: this.#lastMoveMs.get(to) ?? 0 });
      const moves = (status?.moves ?? []).map(({ topic, partition, fromNodeId: from, cause, atMs, unavailableMs }) => (
        { topic, partition, from, to, cause, atMs, unavailableMs: known(unavailableMs) }
      ));
      if (moves.length > 0) this.#lastMoveMs.set(to, moves.at(-1)!.atMs);
      const distinct = new Map([...this.moves, ...moves].map((one) => [`${partitionKey(one)} ${one.atMs}`, one]));
      this.moves = [...distinct.values()].sort((a, b) => b.atMs - a.atMs).slice(0, KEPT_MOVES);
      return status;
    });
  }

  /** Returns bytes by `TOPIC/PARTITION`. Brokers may have to list folders for this, so they are asked sparingly. */
  async sizes(nodeIds: readonly number[]): Promise<Map<string, number>> {
    const replies = await this.#askAll(
      "sizes",
      nodeIds,
      20,
      (client, nodeId) => client.node(nodeId, describeLogDirsRequest, describeLogDirsResponse, { topics: null }),
    );
    const topics = replies.values().flatMap(({ results }) => results).flatMap(({ topics }) => topics);
    return new Map(
      topics.flatMap(({ name, partitions }) =>
        partitions.filter((one) => !one.isFutureKey).map((one) =>
          [`${name}/${one.partitionIndex}`, one.partitionSize] as const
        )
      ),
    );
  }

  /** @param rest how many times as long as it took an answer is reused */
  async #askAll<T>(
    question: string,
    nodeIds: readonly number[],
    rest: number,
    ask: (client: ClusterClient, nodeId: number) => Promise<T | null>,
  ): Promise<Map<number, T>> {
    const answers = new Map<number, T>();
    await Promise.all(nodeIds.map(async (nodeId) => {
      const key = `${question} ${nodeId}`;
      const latest = this.#latest.get(key) ?? { value: null, asking: null, dueMs: 0 };
      this.#latest.set(key, latest);
      const startMs = performance.now();
      if (startMs >= latest.dueMs) {
        latest.asking ??= this.use((client) => ask(client, nodeId)).catch(() => null).then((value) => {
          const dueMs = value === null ? 0 : startMs + Math.min(MAX_AGE_MS, rest * (performance.now() - startMs));
          Object.assign(latest, { value, dueMs, asking: null });
        });
        await finishesWithin(systemClock, PATIENCE_MS, latest.asking);
      }
      if (latest.value !== null) answers.set(nodeId, latest.value as T);
    }));
    return answers;
  }
}
