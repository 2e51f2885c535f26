/**
 * How a cluster is laid out in a backup, and how a backup is found.
 *
 *     topics.json               names, IDs and settings
 *     topics/<topic id>/<n>/    the files of a partition's segments, and its image
 *     cluster/                  the files of `__cluster`
 */

import * as z from "zod";
import { CommandFailure } from "../base/command_errors.ts";
import { exactJson, parseExactJson } from "../base/int64.ts";
import { errorText } from "../base/observability/logger.ts";
import type { Loss } from "./repository/inventory.ts";
import { SharedProgress } from "./repository/progress.ts";
import type { Backup } from "./repository/repository.ts";
import type { BackupPath, Stores } from "./repository/store_work.ts";
import type { Source } from "./repository/upload.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { topicNameProblem } from "../cluster/topics/topic_name.ts";
import { segmentStem } from "../partition_state.ts";
import { type Detachment, writeLog } from "../storage/image/log_image.ts";
import type { Disk, ReadOnlyDisk } from "../volume/disk/disk.ts";
import { type Snapshot, type SnapshotPartition, SnapshotStore } from "./snapshots/snapshot_store.ts";
import { type TopicDefinition, topicDefinition } from "../cluster/topics/deleted_topics.ts";

const IMAGE_NAME = "image.json";
const topicsSchema = z.array(topicDefinition.refine(({ name }) => topicNameProblem(name) === null));
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** A backup and its repository. */
export interface FoundBackup extends Backup {
  readonly url: string;
}

/** What a verification has found. */
export interface Verification {
  readonly url: string;
  readonly id: string;
  /** `paths` begin with a topic's name, or with `__cluster`. */
  readonly losses: readonly Loss[];
}

/** Returns what to upload of a snapshot of the whole cluster. @throws {DiskError} @throws {DamagedFileError} */
export async function sourcesOf(disk: ReadOnlyDisk, store: SnapshotStore, snapshot: Snapshot): Promise<Source[]> {
  const byTopic = Map.groupBy(await store.partitionsOf(snapshot), ({ topicId }) => topicId);
  const filesIn = async (folder: string): Promise<Source[]> =>
    await Array.fromAsync(await disk.list(folder), async ({ name, isFolder }) => {
      const path = `${folder}/${name}`;
      return isFolder ? { name, children: await filesIn(path) } : { name, path };
    });
  return [
    { name: "topics.json", bytes: encoder.encode(exactJson(snapshot.topics)) },
    {
      name: "topics",
      children: Array.from(byTopic, ([name, some]) => ({ name, children: some.map(partitionSource) })),
    },
    { name: "cluster", children: await filesIn(`${store.folderOf(snapshot.id)}/__cluster`) },
  ];
}

function partitionSource({ index, image, prefix }: SnapshotPartition): Source {
  const files = image.segments.flatMap(({ epoch, baseOffset, bytes, files, sparseIndex }): Source[] => [
    ...files.map((name) => ({ name, path: prefix + name, ...name.endsWith(".log") && { logBytes: bytes } })),
    ...sparseIndex
      ? [{ name: `${segmentStem(epoch, baseOffset)}.index`, bytes: Uint8Array.fromBase64(sparseIndex) }]
      : [],
  ]);
  // The tree lists the files.
  const segments = image.segments.map((segment) => ({ ...segment, files: [], sparseIndex: undefined }));
  const bytes = encoder.encode(JSON.stringify({ ...image, segments }));
  return { name: String(index), children: [...files, { name: IMAGE_NAME, bytes }] };
}

/** Fills a partition's empty folder; durable when it resolves. See {@link writeLog}. @throws {DiskError} */
export async function restorePartition(
  { disk, stores }: { readonly disk: Disk; readonly stores: Stores },
  from: BackupPath,
  folder: string,
  detachment: Detachment,
): Promise<string[]> {
  await stores.download(from, folder, { except: IMAGE_NAME });
  const image = JSON.parse(decoder.decode(await stores.read({ ...from, path: `${from.path}/${IMAGE_NAME}` })));
  return await writeLog(disk, folder, image, { place: () => Promise.resolve(), detachment });
}

/** Creates `root/__cluster`; durable once `root` is synced. @throws {DiskError} */
export async function restoreClusterFiles(
  disk: Disk,
  stores: Stores,
  backup: FoundBackup,
  root: string,
): Promise<void> {
  await disk.makeFolder(`${root}/__cluster`);
  await stores.download({ ...backup, path: "cluster" }, `${root}/__cluster`, { isPrivate: true });
}

export function partitionPath(topicId: string, index: number): string {
  return `topics/${topicId}/${index}`;
}

/** @throws {StoreError} */
export async function topicsIn(stores: Stores, backup: FoundBackup): Promise<TopicDefinition[]> {
  const bytes = await stores.read({ ...backup, path: "topics.json" });
  return topicsSchema.parse(parseExactJson(decoder.decode(bytes)));
}

/**
 * Returns the repository at `url`, or the only one below it, and the IDs of its backups, newest first.
 * @param id leaves out all other backups
 * @throws {CommandFailure} unless there is exactly one such repository @throws {StoreError}
 */
export async function findBackups(stores: Stores, given: string, id?: string): Promise<{ url: string; ids: string[] }> {
  const base = given.replace(/\/$/, "");
  const names = await stores.names(base);
  const below = names.filter((name) => /^[\w-]+\.[0-9a-f]{12}$/.test(name)).map((name) => `${base}/${name}`);
  const all = await Array.fromAsync(below.length > 0 ? below : [base], async (url) => ({
    url,
    ids: (await stores.ids(url)).filter((one) => one === (id ?? one)).reverse(),
  }));
  const found = all.filter(({ ids }) => ids.length > 0);
  if (found.length === 1) return found[0];
  if (found.length === 0) throw new CommandFailure(`${base} has no backup${id === undefined ? "" : ` ${id}`}`);
  const choices = found.map(({ url, ids }) => `\n  ${url}  (latest backup: ${ids[0]})`);
  throw new CommandFailure(`${base} has the backups of several clusters; name one of these:${choices.join("")}`);
}

/** Reads every byte of a backup. @throws {StoreError} if the store is unavailable */
export async function verifyBackup(
  stores: Stores,
  url: string,
  id: string,
  progress: SharedProgress,
): Promise<Verification> {
  const losses = await stores.verify(url, id, progress);
  const topics = await stores.backup(url, id).then((backup) => topicsIn(stores, { ...backup, url })).catch(ignoreLost);
  const names = new Map(topics?.map(({ topicId, name }) => [topicId, name]));
  const shown = (path: string) =>
    path.replace(/^\/topics\/([^/]+)/, (_, topicId) => names.get(topicId) ?? topicId)
      .replace(/^\/cluster/, "__cluster").replace(/\.remote$/, ".log");
  return { url, id, losses: losses.map((loss) => ({ ...loss, paths: [...new Set(loss.paths.map(shown))].sort() })) };
}

/** Keeps a backup's objects from the sweeps of the cluster that has made it. Resolves to an error's text, or null. */
export function pinBackup(stores: Stores, { url, ...backup }: FoundBackup, key: string): Promise<string | null> {
  // A restore must also work with a store that is full or read-only.
  return stores.publish(url, key, backup).then(() => null, (error) => errorText(error, { forPeople: true }));
}
