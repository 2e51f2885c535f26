/** Decides from the brokers' cuts what an incremental backup holds, and what each broker has to save. Pure. */

import { type ChainEnd, EMPTY_LOG } from "../../../backup/increments/chain_end.ts";
import {
  type Changes,
  type Increment,
  type LogChange,
  logKey,
  type LogPosition,
} from "../../../backup/increments/increment.ts";
import { type Gap, partitionsOf } from "../../../backup/repository/layout.ts";
import { journalPaths } from "../../../cluster/membership/shard_layout.ts";
import { unavailable } from "../snapshots/failures.ts";
import type { IncrementReply, IncrementRequest } from "./increment_participant.ts";
import type { MetadataChange } from "./metadata_changes.ts";

export interface IncrementPlan {
  readonly changes: Changes & { readonly logs: LogChange[] };
  readonly gaps: Increment["gaps"];
  /** In the order of the cuts. */
  readonly orders: readonly Required<Pick<IncrementRequest, "logs" | "journals">>[];
  readonly isEmpty: boolean;
}

/**
 * @param retriesGaps whether a base backup may have closed the gaps of the last incremental backup
 * @param isCopy whether a topic was undeleted, cloned or rewound. Its records are left to the next base backup, which
 *   refers to the objects of the topic's source
 * @throws {KafkaError} unless each partition and each journal was cut exactly once
 */
export function planIncrement(
  end: ChainEnd,
  cuts: readonly IncrementReply[],
  metadata: MetadataChange,
  { retriesGaps, isCopy }: { readonly retriesGaps: boolean; isCopy(topicId: string): boolean },
): IncrementPlan {
  if (cuts.reduce((sum, { checksum }) => sum + checksum, 0) !== metadata.checksum) {
    throw unavailable("partitions are moving, or have no leader");
  }
  const cutJournals = Map.groupBy(cuts.flatMap(({ journals }) => journals), ({ path }) => path);
  const unserved = journalPaths.find((path) => cutJournals.get(path)?.length !== 1);
  if (unserved !== undefined) throw unavailable(`${unserved} is not being served`);

  const newCopies = metadata.topics.filter(({ topicId }) => !end.topics.has(topicId) && isCopy(topicId));
  const copiedLogs = new Set(partitionsOf(newCopies).map(({ topic, index }) => logKey(topic.topicId, index)));
  const gaps = gapsIn(cuts);
  const logs: LogChange[] = [];
  const journals: IncrementReply["journals"] = [];
  const orders = cuts.map((cut) => ({
    logs: cut.logs.flatMap((log) => {
      const { key } = log;
      const known = end.logs.get(key) ?? EMPTY_LOG;
      if (!retriesGaps && awaitsBackup(end.gaps[key])) gaps[key] = end.gaps[key];
      if (copiedLogs.has(key) && log.endOffset > log.startOffset) gaps[key] = "uploading";
      if (gaps[key] || isUnchanged(log, known)) return [];
      // A base backup also has the records that were still being synced.
      const endOffset = Math.max(log.endOffset, known.endOffset);
      const index = logs.push({ ...log, endOffset, fromOffset: known.endOffset }) - 1;
      const savesShares = log.sharesVersion !== known.sharesVersion;
      return { key, index, fromOffset: known.endOffset, fromEpoch: known.epoch, savesShares };
    }),
    journals: cut.journals.filter(({ path, version }) => version !== (end.journals.get(path) ?? ""))
      .map((journal) => ({ path: journal.path, index: journals.push(journal) - 1 })),
  }));
  const files = metadata.files.map(({ path, hash }) => ({ path, hash }));
  const changedGaps = Object.keys({ ...gaps, ...end.gaps }).filter((key) => gaps[key] !== end.gaps[key]);
  const isEmpty = [logs, journals, files, changedGaps, metadata.topics, metadata.deletedIds].every(({ length }) =>
    length === 0
  );
  return { changes: { logs, journals, files }, gaps, orders, isEmpty };
}

export function gapsIn(replies: readonly IncrementReply[]): Increment["gaps"] {
  return Object.fromEntries(replies.flatMap(({ gaps }) => gaps).map(({ key, cause }) => [key, cause as Gap["cause"]]));
}

/** Returns whether only a base backup can bring a partition with this gap back into the chain. */
export function awaitsBackup(cause: Gap["cause"] | undefined): boolean {
  return cause !== undefined && cause !== "offline";
}

/** A new leader has to confirm that its log still has what an earlier leader has uploaded. */
function isUnchanged(log: LogPosition, known: LogPosition): boolean {
  return log.startOffset <= known.startOffset && log.endOffset <= known.endOffset &&
    log.sharesVersion === known.sharesVersion && (known.epoch < 0 || known.epoch === log.epoch);
}
