/**
 * The state of the cluster according to its last incremental backup. The next incremental backup holds the difference
 * between this state and the running cluster.
 */

import { exactJson } from "../../base/int64.ts";
import { partitionKey } from "../../partition_state.ts";
import { CLUSTER_FOLDER } from "../../volume/layout.ts";
import { isHole, partitionsOf, readCoverage, readTopics } from "../repository/layout.ts";
import { timelineOf } from "../repository/promotions.ts";
import { isInIncrements } from "../snapshots/cluster_files.ts";
import { Chain } from "./chain.ts";
import { type Changes, type Increment, type LogChange, logKey, type LogPosition } from "./increment.ts";

/** The cluster's state as of its last incremental backup. Plain data, so that it can be sent between threads. */
export interface ChainEnd extends Pick<Increment, "origin" | "backupId" | "takenMs" | "gaps" | "number"> {
  /** The ID of the last incremental backup; null if none follows the base backup. */
  id: string | null;
  timeline: number;
  /** The size of the data in the incremental backups since the latest base backup. */
  bytes: number;
  /** The JSON of each topic's definition, by topic ID. */
  readonly topics: Map<string, string>;
  /** How far each partition is backed up, by `logKey`. */
  readonly logs: Map<string, LogPosition>;
  /** The version of each journal, by path. `files` likewise has the hash of each file of `__cluster`. */
  readonly journals: Map<string, string>;
  readonly files: Map<string, string>;
}

export const EMPTY_LOG: LogPosition = { startOffset: 0, endOffset: 0, epoch: -1, sharesVersion: "" };
/** A placeholder that equals no real version, hash or topic definition, so the item is backed up again as changed. */
export const UNKNOWN = "unknown";

/** Computes the state after the base backup and all its incremental backups. @throws {StoreError} */
export async function readChainEnd(chain: Chain): Promise<ChainEnd> {
  const { repository, backup } = chain;
  const topics = await readTopics(repository, backup);
  const end: ChainEnd = {
    origin: backup.chain!.origin,
    backupId: backup.id,
    takenMs: backup.takenMs,
    timeline: timelineOf(backup.id),
    number: chain.after,
    id: null,
    bytes: 0,
    gaps: {},
    topics: new Map(topics.map((topic) => [topic.topicId, exactJson(topic)])),
    logs: new Map(),
    journals: new Map(),
    files: new Map(),
  };
  const { offsets, gaps } = await readCoverage(repository, backup);
  const older = new Set(gaps.filter((gap) => !isHole(gap)).map(partitionKey));
  for (const { topic: { name, topicId }, index } of partitionsOf(topics)) {
    const [startOffset, endOffset] = offsets[topicId][index];
    const sharesVersion = older.has(partitionKey({ topic: name, partition: index })) ? UNKNOWN : "";
    end.logs.set(logKey(topicId, index), { ...EMPTY_LOG, startOffset, endOffset, sharesVersion });
  }
  await repository.walk((await repository.find(backup.root, "cluster"))!, (node, below) => {
    if (isInIncrements(`${CLUSTER_FOLDER}${below}`)) end.files.set(`${CLUSTER_FOLDER}${below}`, node.hash);
    return Promise.resolve();
  });
  for await (const increment of chain.increments({ last: (await chain.list()).last })) {
    advance(end, increment, increment.changes());
  }
  return end;
}

/** Updates `end` in place with the changes of the next incremental backup. */
export function advance(end: ChainEnd, increment: Increment, { logs, journals, files }: Changes): void {
  const { timeline, number, id, takenMs, gaps, deletedIds } = increment;
  Object.assign(end, { timeline, number, id, takenMs, gaps });
  for (const { length } of increment.parts) end.bytes += length;
  for (const topic of increment.topics) end.topics.set(topic.topicId, exactJson(topic));
  for (const topicId of deletedIds) end.topics.delete(topicId);
  for (const key of deletedIds.length > 0 ? end.logs.keys() : []) {
    if (!end.topics.has(key.split("/")[0])) end.logs.delete(key);
  }
  for (const log of logs) {
    const { endOffset } = end.logs.get(log.key) ?? EMPTY_LOG;
    if (!gaps[log.key] && continues(log, endOffset) && log.endOffset >= endOffset) end.logs.set(log.key, log);
  }
  for (const { path, version } of journals) end.journals.set(path, version);
  for (const { path, hash } of files) {
    if (hash === null) end.files.delete(path);
    else end.files.set(path, hash);
  }
}

/**
 * Returns whether a change can be appended to a log that ends at `endOffset` without leaving a gap. For example, a base
 * backup has a partition only up to offset 100, because the partition was offline. A change from offset 120 does not
 * continue that log, unless the log start offset has reached 120 too.
 */
export function continues({ fromOffset, startOffset }: LogChange, endOffset: number): boolean {
  return fromOffset <= Math.max(endOffset, startOffset);
}
