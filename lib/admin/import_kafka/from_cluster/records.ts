/** The rule for a published topic's records: kaas has each record that is committed at the source, and has it intact. */

import { Buffer } from "node:buffer";
import type { Publication } from "../../../backup/prepared_topic.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { offsetsText } from "../../../base/offset_range.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { DataFolders } from "../../../cluster/topics/data_folders.ts";
import { idFile } from "../../../cluster/topics/topic_files.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import type { ReadRecord } from "../../../network/client/record_reader.ts";
import { partitionKey } from "../../../partition_state.ts";
import { inspectPartition } from "../../../storage/inspection/partition_inspection.ts";
import { verifyPartition } from "../../../storage/inspection/partition_verification.ts";
import type { Disk } from "../../../volume/disk/disk.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { type Finding, findings } from "./findings.ts";
import { committedRecords, isSourceFailure } from "./source.ts";
import type { Sides } from "./target.ts";

const PARTITIONS_AT_ONCE = 4;

export async function compareRecords(sides: Sides): Promise<Finding[]> {
  const { options, plan: { published }, watch, target: { running } } = sides;
  // The source of a sample stays in use.
  const topics = watch.after.topics.filter(({ name }) => published.has(name) && !options.isSample);
  const keys = topics.flatMap(({ partitions }) => partitions);
  const leftBehind = await mapLimited(keys, PARTITIONS_AT_ONCE, async (key) => {
    const first = await firstLackingOffset(sides, key);
    if (first === null) return [];
    const offsets = offsetsText([{
      firstOffset: first,
      endOffset: watch.after.bounds.get(partitionKey(key))!.endOffset,
    }]);
    return `${partitionKey(key)} has grown at the source since its cut-over: kaas lacks ${offsets}`;
  });
  return findings("loss", [...running ? await unservedRecords(running.client, published) : [], ...leftBehind.flat()]);
}

/** Reads all imported records that are on the volume, and verifies their checksums. @throws {DiskError} */
export async function damagedRecords(
  { disk, dataFolder, logger }: StateOptions,
  published: ReadonlyMap<string, Publication>,
): Promise<Finding[]> {
  const folders = await DataFolders.known(disk, dataFolder, logger);
  const texts = await mapLimited(partitionsOf(published), PARTITIONS_AT_ONCE, async (one) => {
    const key = partitionKey(one);
    const id = await idFile(disk, `${dataFolder}/${one.topic}`).readOrThrow();
    if (id === null) return `${key} has just been deleted in kaas`;
    const { directory } = await folders.locate(`${dataFolder}/${key}`, id.topicId);
    // Compaction may replace segments while they are read. Damage is still there at the second look.
    if (await isIntact(disk, directory, one.endOffset) || await isIntact(disk, directory, one.endOffset)) return [];
    return `${key} is damaged in kaas, so keep the source; "kaas inspect-partition ${key} --verify" shows where`;
  });
  return findings("loss", texts.flat());
}

async function isIntact(disk: Disk, directory: string, endOffset: number): Promise<boolean> {
  const inspection = await inspectPartition(disk, directory);
  const segments = inspection.segments.filter(({ baseOffset }) => baseOffset < endOffset);
  const { damages, losses, logEndOffset } = await verifyPartition(disk, { ...inspection, segments });
  return inspection.findings.length + damages.length + losses.length === 0 && logEndOffset >= endOffset;
}

/**
 * Returns the offset of the first record that the source has committed since the cut-over and kaas lacks; null if there is
 * none. Records that were replayed, in either direction, have other offsets, so they are recognized by their content.
 */
async function firstLackingOffset({ options, plan, watch, target }: Sides, key: TopicPartition) {
  const { endOffsets, stableOffsets = endOffsets } = plan.published.get(key.topic)!;
  const { startOffset, stableOffset, endOffset } = watch.after.bounds.get(partitionKey(key))!;
  if (endOffset <= (endOffsets[key.partition] ?? 0)) return null;
  // The cut-over has aborted the transactions that were open, and the source may have committed them since.
  const from = stableOffsets[key.partition] ?? 0;
  if (startOffset > from) return from;
  const isServed = target.running !== null && key.partition < endOffsets.length;
  const own = isServed ? committedRecords(target.running.client, key, from) : null;
  for await (const record of committedRecords(options.source.client, key, from)) {
    if (record.offset >= endOffset) break;
    if (own === null || !await advancesTo(own, record)) return record.offset;
  }
  // An open transaction hides the records that follow its first.
  return stableOffset < endOffset ? stableOffset : null;
}

/** Takes records up to one like `wanted`. Returns false if there is none. */
async function advancesTo(records: AsyncIterator<ReadRecord>, wanted: ReadRecord): Promise<boolean> {
  const isEqual = (a: Uint8Array | null, b: Uint8Array | null) => a && b ? Buffer.compare(a, b) === 0 : a === b;
  for (let next = await records.next(); !next.done; next = await records.next()) {
    const { timestamp, key, value } = next.value;
    if (timestamp === wanted.timestamp && isEqual(key, wanted.key) && isEqual(value, wanted.value)) return true;
  }
  return false;
}

async function unservedRecords(client: ClusterClient, published: ReadonlyMap<string, Publication>): Promise<string[]> {
  const partitions = partitionsOf(published);
  try {
    const ends = await offsetsAt(client.leaders(), partitions, LATEST);
    return partitions.flatMap((one, at) =>
      ends[at] >= one.endOffset ? [] : `${partitionKey(one)} ends at ${ends[at]} in kaas, not ${one.endOffset}`
    );
  } catch (error) {
    if (!isSourceFailure(error)) throw error;
    return [`the topics are published, but kaas does not serve them: ${error.message}`];
  }
}

function partitionsOf(published: ReadonlyMap<string, Publication>) {
  return [...published].flatMap(([topic, { endOffsets }]) =>
    endOffsets.map((endOffset, partition) => ({ topic, partition, endOffset }))
  );
}
