/**
 * How snapshots and incremental backups take their cut: one broker leads all brokers, the *participants*, to capture
 * one moment.
 */

import { settleAll } from "../../../base/async/settle_all.ts";
import { unlessHung } from "../../../base/async/unless_hung.ts";
import type { Clock } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { GROUP_SHARDS, SCHEMA_SHARDS, TRANSACTION_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import type { InterBrokerConnections } from "../../../network/client/broker_connections.ts";
import { snapshotStepRequest, snapshotStepResponse } from "../../../protocol/messages/snapshots.ts";
import type { CommitBarrier, CutWindow } from "../../../storage/commit_barrier.ts";
import type { Journal } from "../../../storage/journal/journal.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import type { Coordinators } from "../../shards/create_coordinators.ts";
import { CutPlanner } from "./cut_planner.ts";
import { unavailable } from "./failures.ts";

/** The coordinators whose journals are cut. */
export type JournalOwners = Pick<Coordinators, "groups" | "transactions" | "schemaShards">;

export interface ClusterCutOptions {
  readonly clock: Clock;
  readonly nodeId: number;
  readonly cluster: Cluster;
  /** Connections on which no other request waits during a cut. */
  readonly connections: Pick<InterBrokerConnections, "call">;
}

/** Has a participant capture its state: in a window, or else at once. */
type Capture<T> = (nodeId: number, window?: CutWindow) => Promise<T>;

export interface TakenCut<T> {
  /** The moment, in wall-clock ms. */
  readonly takenMs: number;
  /** In the order of the participants. */
  readonly replies: T[];
}

/** The leading broker's side. Asynchronous methods throw {@link KafkaError}. */
export class ClusterCut {
  readonly #planner: CutPlanner;

  constructor(private readonly options: ClusterCutOptions) {
    const { clock, nodeId, connections } = options;
    const readClock = async (participantId: number) => {
      const asking = connections.call(participantId, snapshotStepRequest, snapshotStepResponse, 0, { step: "clock" });
      return (await this.replyOf(participantId, asking)).monotonicMs;
    };
    this.#planner = new CutPlanner({ clock, nodeId, readClock });
  }

  /** Leaves out the brokers that are cut off, which lead nothing and would never answer. */
  participantIds(): number[] {
    const { cluster } = this.options;
    return cluster.nodeIds().filter((nodeId) => cluster.isListed(nodeId));
  }

  /**
   * Has all participants capture one moment, each in a window of its own clock.
   * @param mayHold whether to try again without windows if that fails. The participants must then hold their barriers
   * until the caller releases them.
   */
  async take<T>(nodeIds: readonly number[], capture: Capture<T>, { mayHold = false } = {}): Promise<TakenCut<T>> {
    const { clock } = this.options;
    let takenMs = 0;
    const timed: Capture<T> = (nodeId, window) => {
      if (nodeId === this.options.nodeId) {
        takenMs = clock.wallMs() + (window ? Math.floor(window.fromMs - clock.monotonicMs()) : 0);
      }
      return capture(nodeId, window);
    };
    const replies = await this.#planner.atOneMoment(nodeIds, timed).catch((error) => {
      if (!mayHold || !(error instanceof KafkaError)) throw error;
      return settleAll(nodeIds.map((nodeId) => timed(nodeId)));
    });
    return { takenMs, replies };
  }

  /** Waits for a participant's reply while that participant is listed. Throws unless the step has succeeded. */
  async replyOf<Reply extends { errorCode: number; errorMessage: string | null }>(
    nodeId: number,
    asking: Promise<Reply | null>,
  ): Promise<Reply> {
    const { clock, cluster } = this.options;
    const reply = await unlessHung(clock, () => !cluster.isListed(nodeId), asking) ? await asking : null;
    if (reply === null) throw unavailable(`broker ${nodeId} does not respond`);
    if (reply.errorCode === ErrorCode.NONE) return reply;
    throw new KafkaError(reply.errorCode as ErrorCode, `broker ${nodeId}: ${reply.errorMessage}`);
  }
}

/**
 * A participant's side: runs `cut` in a request's window, or at once if there is none.
 * @throws {KafkaError} REQUEST_TIMED_OUT
 */
export async function cutInWindow<T>(
  barrier: CommitBarrier,
  { fromMs = 0, untilMs = 0 }: Partial<CutWindow>,
  cut: () => T,
): Promise<T> {
  if (fromMs === 0) return cut();
  const cutting = barrier.cutAt({ fromMs, untilMs }, cut);
  if (!cutting) throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, "it missed the agreed time for a consistent copy");
  return await cutting;
}

/** Yields this broker's open journals, with their paths in a data folder. */
export function* ownedJournals({ groups, transactions, schemaShards }: JournalOwners): Iterable<[string, Journal]> {
  const kinds = [[GROUP_SHARDS, groups], [TRANSACTION_SHARDS, transactions], [SCHEMA_SHARDS, schemaShards]] as const;
  for (const [kind, { owned }] of kinds) {
    for (const [shard, { journal }] of owned) if (journal) yield [`${kind}/${shard}`, journal];
  }
}
