/** Reads `__transaction_state` and `__consumer_offsets`, and writes the committed offsets to kaas's group journals. */

import { GROUP_SHARDS, groupShardOf } from "../../cluster/membership/shard_layout.ts";
import { offsetEntry } from "../../coordinator/groups/group_store.ts";
import { hasOffsetsTopicRecord } from "../../coordinator/groups/offsets_topic_records.ts";
import { isControl, isTransactional, producerId, readInt16 } from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import type { ValueOf } from "../../protocol/schema.ts";
import { Journal } from "../../storage/journal/journal.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { batchesOfReplica, dataRecords, type LogReadContext } from "./kafka_log.ts";
import type { Replica } from "./log_folders.ts";
import { commitKey, commitValue, decodeRecord, transactionValue } from "./record_schemas.ts";

const PREPARE_COMMIT = 2;

/** A committed offset of a group. */
export type Commit = ValueOf<typeof commitKey> & ValueOf<typeof commitValue> & { readonly topicId?: string };

/**
 * Returns the producers whose commit was decided, and acknowledged, but whose markers may be missing.
 * @throws {ImportError} @throws {DiskError}
 */
export async function committingProducers(readContext: LogReadContext, log: Replica): Promise<Set<number>> {
  const byKey = new Map<string, number>();
  for await (const { batch } of batchesOfReplica(readContext, log)) {
    for (const { key, value } of dataRecords(batch)) {
      if (key === null || readInt16(key, 0) !== 0) continue;
      const state = value && decodeRecord(transactionValue, readInt16(value, 0), value, 2);
      if (state?.status === PREPARE_COMMIT) byKey.set(key.toBase64(), state.producerId);
      else byKey.delete(key.toBase64());
    }
  }
  return new Set(byKey.values());
}

/** Returns the offsets that one partition of `__consumer_offsets` holds. @throws {ImportError} @throws {DiskError} */
export async function readCommits(
  readContext: LogReadContext,
  log: Replica,
  committing: ReadonlySet<number>,
): Promise<Commit[]> {
  type Change = { readonly key: string; readonly at: number; readonly commit: Commit | null };
  const latest = new Map<string, Change>();
  const pending = new Map<number, Change[]>();
  // The order of the records counts, not that of their markers.
  const apply = (change: Change) => change.at > (latest.get(change.key)?.at ?? -1) && latest.set(change.key, change);
  for await (const { batch } of batchesOfReplica(readContext, log)) {
    const producer = producerId(batch);
    if (readEndTransactionMarker(batch)?.result === "commit") pending.get(producer)?.forEach(apply);
    if (isControl(batch)) pending.delete(producer);
    for (const { offset: at, key, value } of dataRecords(batch)) {
      // The other record types describe members.
      if (key === null || !commitKey.hasVersion(readInt16(key, 0))) continue;
      const commit = value &&
        { ...decodeRecord(commitKey, 0, key, 2), ...decodeRecord(commitValue, readInt16(value, 0), value, 2) };
      const change = { key: key.subarray(2).toBase64(), at, commit };
      if (!isTransactional(batch)) apply(change);
      else if (pending.has(producer)) pending.get(producer)!.push(change);
      else pending.set(producer, [change]);
    }
  }
  for (const producer of committing) pending.get(producer)?.forEach(apply);
  return [...latest.values()].flatMap(({ commit }) => commit ?? []);
}

/** Writes the offsets durably. Their retention starts anew, since the groups have lost their members. */
export async function writeCommits(disk: Disk, dataFolder: string, commits: readonly Commit[], wallMs: number) {
  await makeDurableFolder(disk, `${dataFolder}/${GROUP_SHARDS}`);
  // Compaction may have removed the epoch of an offset, and a consumer would take that for a truncation.
  const common = { leaderEpoch: -1, committedAtMs: wallMs, expiresAtMs: -1, sequence: 0 };
  for (const [shard, own] of Map.groupBy(commits, ({ groupId }) => groupShardOf(groupId))) {
    const folder = `${dataFolder}/${GROUP_SHARDS}/${shard}`;
    const journal = await Journal.open({
      disk,
      folder,
      epoch: 0,
      isInFeed: hasOffsetsTopicRecord,
      wallMs: () => wallMs,
    });
    const entries = own.map((one) => offsetEntry(one.groupId, one.topic, one.partition, { ...one, ...common }));
    await journal.append(entries).finally(() => journal.close());
  }
}
