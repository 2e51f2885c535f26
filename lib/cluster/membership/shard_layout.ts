/**
 * How coordinator state is split into shards, each owned by one broker. The shard counts are part of the on-disk
 * format: with other counts, a group would map to a shard that does not hold its state.
 */

import type { Disk } from "../../volume/disk/disk.ts";
import { CLUSTER_FOLDER, clusterFolderOf, entryPath } from "../../volume/layout.ts";
import { Witness } from "../../volume/state/witness.ts";

/** The name of the group shards in the assignment. No topic can have this name. */
export const GROUP_SHARDS = entryPath(CLUSTER_FOLDER, "groups");

/** The name of the transaction shards in the assignment. */
export const TRANSACTION_SHARDS = entryPath(CLUSTER_FOLDER, "transactions");

/** Also the partition count of `__consumer_offsets`. */
export const GROUP_SHARD_COUNT = 6;
const TRANSACTION_SHARD_COUNT = 6;

/** The name of the schema registry's only shard in the assignment. */
export const SCHEMA_SHARDS = entryPath(CLUSTER_FOLDER, "schemas");

/** The shards of groups and transactions, which always have a journal. */
export const coordinatorKinds = [
  { name: GROUP_SHARDS, partitionCount: GROUP_SHARD_COUNT },
  { name: TRANSACTION_SHARDS, partitionCount: TRANSACTION_SHARD_COUNT },
] as const;

/** All kinds of shard. The registry has no journal before its first schema. */
export const journalKinds = [...coordinatorKinds, { name: SCHEMA_SHARDS, partitionCount: 1 }] as const;

/** The folders of all journals, relative to the data folder. */
export const journalPaths = journalKinds.flatMap(({ name, partitionCount }) =>
  Array.from({ length: partitionCount }, (_, shard) => `${name}/${shard}`)
);

/** Returns whether the registry has, or has had, a journal. Lists folders, since NFS caches a missing name. @throws {DiskError} */
export async function hasSchemaJournal(disk: Disk, dataFolder: string): Promise<boolean> {
  const hasFolder = (await disk.list(clusterFolderOf(dataFolder))).some(({ name }) =>
    `${CLUSTER_FOLDER}/${name}` === SCHEMA_SHARDS
  );
  if (hasFolder && (await disk.list(`${dataFolder}/${SCHEMA_SHARDS}`)).length > 0) return true;
  return await shardWitness(disk, dataFolder, SCHEMA_SHARDS, 0).exists();
}

/** Returns the witness of a shard's journal. */
export function shardWitness(disk: Disk, dataFolder: string, kind: string, shard: number): Witness {
  return new Witness(disk, dataFolder, `${kind.slice(CLUSTER_FOLDER.length + 1)}/${shard}`);
}

/** Returns a group's shard as a transaction participant. Transactions end there as they do in partitions. */
export function groupParticipant(groupId: string): { readonly topic: string; readonly partition: number } {
  return { topic: GROUP_SHARDS, partition: groupShardOf(groupId) };
}

/** Returns the shard of a transactional id. */
export function transactionShardOf(transactionalId: string): number {
  return hash(transactionalId) % TRANSACTION_SHARD_COUNT;
}

/** Returns the shard of a group. */
export function groupShardOf(groupId: string): number {
  return hash(groupId) % GROUP_SHARD_COUNT;
}

/** Computes FNV-1a over the UTF-16 code units, two bytes each. */
export function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    value = Math.imul(value ^ (unit & 0xff), 0x01000193);
    value = Math.imul(value ^ (unit >> 8), 0x01000193);
  }
  return value >>> 0;
}
