/** The first part of a comparison: which topics are to be copied, and whether they can be. Changes neither side. */

import type { Publication } from "../../../backup/prepared_topic.ts";
import { isSelected } from "../../../backup/snapshots/snapshot_store.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { EARLIEST, LATEST } from "../../../network/client/offsets.ts";
import { parsePartitionKey, partitionKey } from "../../../partition_state.ts";
import { describeClusterRequest, describeClusterResponse } from "../../../protocol/messages/describe_cluster.ts";
import { operationBits } from "../../../security/authorization/acl.ts";
import { folderOf } from "../../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreNotFound } from "../../../volume/disk/disk.ts";
import { keptFreeBytes } from "../../../volume/isolation/folder_space.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { type Finding, findings } from "./findings.ts";
import {
  isSourceFailure,
  type Source,
  type SourcePartition,
  SourceProblem,
  type SourceSettings,
  type SourceTopic,
} from "./source.ts";
import { type AccessChoice, readAccess, type SourceAccess } from "./source_access.ts";
import { copiedTopics, examineCopy, FILES_AT_ONCE, logConfigFor, standingsOf } from "./topic_copy.ts";

export interface PlanOptions extends StateOptions, AccessChoice {
  readonly source: Source;
  /** The time from which records are copied, in ms since 1970; null for all records. */
  readonly sinceMs: number | null;
  /** Whether risks are only warnings; see `findings.ts`. */
  readonly isForced: boolean;
}

export interface PlannedTopic {
  readonly topic: string;
  readonly partitions: number;
  /** What the copy will take; null if the source does not tell. Without tiered records, and an estimate with `sinceMs`. */
  readonly bytes: number | null;
  readonly copiedBytes: number;
}

export interface Plan {
  /** Of the source. */
  readonly clusterId: string;
  /** The topics that are still to be published. */
  readonly topics: readonly PlannedTopic[];
  /** The selected topics that an earlier cut-over has published. */
  readonly published: ReadonlyMap<string, Publication>;
  /** The source's topics that are not selected. */
  readonly unselected: readonly string[];
  readonly sizes: ReadonlyMap<string, number> | null;
  /** What the import may take of the volume. */
  readonly roomBytes: number;
  readonly access: SourceAccess;
  /** Of all selected topics, as far as the user may read them. */
  readonly settings: ReadonlyMap<string, SourceSettings>;
  readonly findings: readonly Finding[];
}

/** @throws {KafkaError} @throws {CommandFailure} @throws {DiskError} */
export async function planImport(options: PlanOptions): Promise<Plan> {
  const { source, disk, dataFolder, sinceMs } = options;
  const { clusterId, topics: all, unselected } = await source.metadata();
  const listed = new Set(all.map(({ name }) => name));
  const standings = await standingsOf(options, [...listed]);
  const free = all.filter(({ name }) => standings.get(name)!.kind === "free");
  const named = source.selection.topics?.filter((name) => !name.endsWith("*") && !listed.has(name)) ?? [];
  const [absent, described, unreadable, sizes, access, seesAllGroups, copies, copied, roomBytes] = await Promise.all([
    source.whyAbsent(named),
    source.settingsOf([...listed]),
    unreadableTopics(source, free),
    // Sizes only serve estimates, so a broker that is down must not stop the import here.
    source.sizes().catch((error) => isSourceFailure(error) ? null : Promise.reject(error)),
    readAccess(source, options),
    mayDescribeCluster(source),
    mapLimited(free, FILES_AT_ONCE, (topic) => examineCopy({ ...options, clusterId }, topic)),
    copiedTopics(options, source.selection),
    roomAt(disk, dataFolder),
  ]);
  const shareOf = sinceMs === null ? () => 1 : await sharesSince(source, free, sinceMs);
  const bytesOf = (key: SourcePartition) => Math.round((sizes!.get(partitionKey(key)) ?? 0) * shareOf(key));
  const topics = free.map(({ name, partitions }, at) => ({
    topic: name,
    partitions: partitions.length,
    bytes: sizes && partitions.reduce((sum, key) => sum + bytesOf(key), 0),
    copiedBytes: copies[at].bytes,
  }));
  const neededBytes = topics.reduce((sum, { bytes, copiedBytes }) => sum + Math.max(0, (bytes ?? 0) - copiedBytes), 0);
  const stored = new Set([...sizes?.keys() ?? []].flatMap((key) => parsePartitionKey(key)?.topic ?? []));
  const hidden = [...stored.difference(listed)].filter((name) => source.isSelected(name) && !name.startsWith("__"));
  const published = new Map<string, Publication>();
  const problems = [...absent, ...unreadable, ...copies.flatMap(({ mismatch }) => mismatch ?? []), ...access.problems];
  const risks = hidden.map((name) => `${name}: this user lacks the right Describe on the topic at the source`);
  const notes = copied.filter((name) => !listed.has(name))
    .map((name) => `Not imported: ${name}, which the source no longer lists. --discard removes its copy.`);
  for (const { name, topicId } of all) {
    const standing = standings.get(name)!;
    if (standing.kind === "refused") problems.push(standing.why);
    if (standing.kind !== "published") continue;
    const { publication } = standing;
    const difference = differenceOf(publication.origin, { clusterId, topicId, sinceMs });
    published.set(name, publication);
    if (difference !== null) problems.push(`${name}: ${difference}; leave it out with --exclude`);
    else if (publication.isFinal || options.isSample) continue;
    else if (publication.positions) problems.push(`${name}: kaas has only a sample of the topic; delete that first`);
    else risks.push(`${name}: kaas 0.3.0 has published the topic as a sample, or with --force`);
  }
  const settings = new Map<string, SourceSettings>();
  for (const [name, found] of described) {
    if (found instanceof SourceProblem) problems.push(found.text);
    else settings.set(name, found);
  }
  for (const { name, partitions } of free) {
    const holdsState = settings.has(name) && logConfigFor(settings.get(name)!).compacts;
    if (holdsState && partitions.some((key) => shareOf(key) < 1)) {
      risks.push(`${name}: --since leaves out older keys of this compacted topic, which may be an application's state`);
    }
  }
  const known = [...listed, ...unselected, ...stored];
  const unmatched = (flag: string, patterns: readonly string[]) =>
    patterns.filter((pattern) => !known.some((name) => isSelected([pattern], name)))
      .map((pattern) => `${flag} ${pattern} matches no topic that the source shows this user`);
  problems.push(...unmatched("--topics", source.selection.topics?.filter((name) => name.endsWith("*")) ?? []));
  if (listed.size + named.length === 0) problems.push("the source shows this user no topic that is selected");
  if (neededBytes > roomBytes) {
    risks.push(`the volume has room for ${roomBytes} bytes, and the copy needs ${neededBytes}`);
  }
  const unseen = "the source may hide groups and topics: this user lacks the right Describe on its cluster";
  const found = [
    ...findings("obstacle", problems),
    ...findings("risk", risks),
    ...findings("hidden", seesAllGroups ? [] : [unseen]),
    // An excluded topic may have been deleted since the command was written, and nothing is lost by that.
    ...findings("warning", unmatched("--exclude", source.selection.excluded)),
    ...findings("note", notes),
  ];
  return { clusterId, topics, published, unselected, sizes, roomBytes, access, settings, findings: found };
}

/** Returns why a published topic is not what this import asks for; null if it is. */
function differenceOf(published: Publication["origin"], wanted: Publication["origin"]): string | null {
  if (published.clusterId !== wanted.clusterId) {
    return `kaas already has a topic of this name, from the cluster ${published.clusterId}`;
  }
  if (published.topicId !== wanted.topicId) {
    return "the topic was created again at the source after its cut-over, and kaas lacks its new records";
  }
  if (published.sinceMs === null || (wanted.sinceMs ?? -1) >= published.sinceMs) return null;
  return `kaas already has the topic, but only from ${new Date(published.sinceMs).toISOString()} on`;
}

/** Tries a fetch from each topic, since no other request needs the right Read. */
async function unreadableTopics(source: Source, topics: readonly SourceTopic[]): Promise<string[]> {
  const answers = await source.fetch(topics.map(({ partitions }) => partitions[0]), () => Number.MAX_SAFE_INTEGER, 1);
  return [...answers.values()].flatMap((answer) =>
    answer instanceof SourceProblem && !answer.isTransient ? answer.text : []
  );
}

/** Returns whether the user has Describe on the source cluster. Assumed before Kafka 2.8, which cannot be asked. */
async function mayDescribeCluster(source: Source): Promise<boolean> {
  if (!await source.serves(describeClusterRequest)) return true;
  const request = { includeClusterAuthorizedOperations: true };
  const reply = await source.client.any(describeClusterRequest, describeClusterResponse, request);
  return (reply.clusterAuthorizedOperations & operationBits("Describe")) !== 0;
}

/** Returns a function that gives the fraction of a partition's offsets from a time on. */
async function sharesSince(source: Source, topics: readonly SourceTopic[], sinceMs: number) {
  const keys = topics.flatMap(({ partitions }) => partitions);
  const answers = await Promise.all([EARLIEST, sinceMs, LATEST].map((time) => source.offsetsAt(keys, time)));
  return (key: SourcePartition): number => {
    const [start, first, end] = answers.map((all) => all.get(key)).map((one) =>
      one && "offset" in one ? one.offset : -1
    );
    if (end <= start) return 1;
    return first < 0 ? 0 : (end - first) / (end - start);
  };
}

/** The folder need not exist yet. */
async function roomAt(disk: Disk, folder: string): Promise<number> {
  const space = await disk.space(folder).catch(ignoreNotFound);
  if (space === undefined) return await roomAt(disk, folderOf(folder));
  if (space.totalBytes === 0) return Infinity;
  return Math.max(0, Math.floor(space.freeBytes - keptFreeBytes(BrokerConfig.of(), space.totalBytes)));
}
