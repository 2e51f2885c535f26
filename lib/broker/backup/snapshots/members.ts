/** What snapshots and increments share: one broker leads all brokers, the *members*, through a cut. */

import { CutGate, type CutWindow } from "../../../base/async/cut_gate.ts";
import { unlessHung } from "../../../base/async/unless_hung.ts";
import type { Clock } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { GROUP_SHARDS, SCHEMA_SHARDS, TRANSACTION_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { Journal } from "../../../storage/journal/journal.ts";
import type { Cluster } from "../../partitions/cluster_view.ts";
import type { Coordinators } from "../../shards/create_coordinators.ts";
import { unavailable } from "./failures.ts";

/** The coordinators whose journals are cut. */
export type JournalOwners = Pick<Coordinators, "groups" | "transactions" | "schemaShards">;

/** Leaves out the brokers that are cut off, which lead nothing and would never answer. */
export function memberIds(cluster: Cluster): number[] {
  return cluster.nodeIds().filter((nodeId) => cluster.isListed(nodeId));
}

/** Waits for a member's reply while that member is listed. @throws {KafkaError} unless the step has succeeded */
export async function replyOfMember<Reply extends { errorCode: number; errorMessage: string | null }>(
  { clock, cluster }: { readonly clock: Clock; readonly cluster: Cluster },
  nodeId: number,
  asking: Promise<Reply | null>,
): Promise<Reply> {
  const reply = await unlessHung(clock, () => !cluster.isListed(nodeId), asking) ? await asking : null;
  if (reply === null) throw unavailable(`broker ${nodeId} does not respond`);
  if (reply.errorCode === ErrorCode.NONE) return reply;
  throw new KafkaError(reply.errorCode as ErrorCode, `broker ${nodeId}: ${reply.errorMessage}`);
}

/** Runs `cut` in a request's window, or at once if there is none. @throws {KafkaError} REQUEST_TIMED_OUT */
export async function cutInWindow<T>(
  gate: CutGate | undefined,
  { fromMs = 0, untilMs = 0 }: Partial<CutWindow>,
  cut: () => T,
): Promise<T> {
  if (fromMs === 0) return cut();
  const cutting = gate?.cutAt({ fromMs, untilMs }, cut);
  if (!cutting) throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, "it has missed the moment of the cut");
  return await cutting;
}

/** Returns the wall-clock ms of the moment in the leading broker's own window, or else of now. */
export function momentOf(clock: Clock, window: CutWindow | undefined): number {
  return clock.wallMs() + (window ? Math.floor(window.fromMs - clock.monotonicMs()) : 0);
}

/** Yields this broker's open journals, with their paths in a data folder. */
export function* ownedJournals({ groups, transactions, schemaShards }: JournalOwners): Iterable<[string, Journal]> {
  const kinds = [[GROUP_SHARDS, groups], [TRANSACTION_SHARDS, transactions], [SCHEMA_SHARDS, schemaShards]] as const;
  for (const [kind, { owned }] of kinds) {
    for (const [shard, { journal }] of owned) if (journal) yield [`${kind}/${shard}`, journal];
  }
}
