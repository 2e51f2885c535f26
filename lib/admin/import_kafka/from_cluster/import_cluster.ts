/**
 * Imports topics from a running cluster, over the Kafka protocol.
 *
 * Invariants:
 * - The source is only read.
 * - A topic is invisible until a cut-over has compared its copy with the source, and then appears whole.
 * - No topic, ACL or quota of the cluster is replaced.
 * - An import that ends at any point can be run again, and goes on from its last checkpoint.
 */

import { importedTopicsFolder, type Publication } from "../../../backup/prepared_topic.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { sleep } from "../../../base/clock.ts";
import { partitionKey } from "../../../base/topic_partition.ts";
import { IMPORT_FOLDER, PUBLISHER_ROLE, refuseForeignFolder } from "../../../cluster/controller/startup_checks.ts";
import type { GroupOffset } from "../../../cluster/topics/deleted_topics.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { folderOf } from "../../../volume/disk/atomic_replace.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../../volume/disk/durable_folder.ts";
import { exists } from "../../../volume/disk/exists.ts";
import { Fence } from "../../../volume/fence.ts";
import { ImportError, type ImportReport } from "../outcome.ts";
import { addAcls, addQuotas, readAccess } from "./access.ts";
import {
  abortedTransactions,
  activeClients,
  endOffsetsOf,
  isUnchanged,
  membersText,
  type Observation,
  observe,
} from "./activity.ts";
import { Copier, type CopyProgress } from "./copier.ts";
import { type Plan, planImport, type PlanOptions } from "./plan.ts";
import { connectToTarget, publishOnVolume, publishThroughBrokers, type TargetOptions } from "./publish.ts";
import { isSourceFailure, type Selection, SourceProblem } from "./source.ts";
import {
  copiedTopics,
  FILES_AT_ONCE,
  isSameTopic,
  removeCopy,
  standingsOf,
  type TopicCopy,
  type Volume,
} from "./topic_copy.ts";

export interface ClusterImportOptions extends PlanOptions, TargetOptions {
  /** Bytes per second; Infinity for no limit. */
  readonly rateLimit: number;
  /** Whether to publish in spite of the plan's risks, and of clients that still use the source. */
  readonly isForced: boolean;
  readonly signal: AbortSignal;
  /** Tells the user something at once. */
  note(text: string): void;
  /** Called when copying begins, with a function that may be called at any time. */
  onCopying(progress: () => CopyProgress): void;
}

export interface CutOverReport extends ImportReport {
  /** How many were added. */
  readonly acls: number;
  readonly quotas: number;
  /** Whether running brokers serve the topics now. */
  readonly isServed: boolean;
}

/** What a cut-over would find now. */
export interface DryRun extends Pick<Plan, "topics" | "roomBytes" | "notes"> {
  readonly published: readonly string[];
  readonly groups: number;
  readonly acls: number;
  readonly quotas: number;
  readonly problems: readonly string[];
}

/** How long the source must stay unchanged before a cut-over. */
const QUIET_MS = 2000;
/** Brokers look for changed ACLs once a second. */
const ACL_DELAY_MS = 1200;

/**
 * Leaves the source and the volume as they are; only an empty folder is briefly created, to test the permissions. Like
 * all functions here, throws `ImportError`, `DiskError`, `KafkaError` and `CommandFailure`.
 */
export async function dryRun(options: ClusterImportOptions): Promise<DryRun> {
  await refuseForeignFolder(options.disk, options.dataFolder);
  const { topics, roomBytes, access, ...plan } = await planImport(options);
  const problems = [...plan.problems, ...options.isForced ? [] : plan.risks];
  problems.push(...await writeProblems(options, options.dataFolder));
  const notes = [...plan.notes, ...options.isForced ? plan.risks.map(warning) : []];
  let groups = 0;
  try {
    const seen = await observe(options.source, options.clock, (name) => !plan.published.has(name));
    groups = seen.groups.filter(({ offsets }) => offsets.length > 0).length;
    problems.push(...options.isForced ? [] : deniedGroupsOf(seen));
    notes.push(...connectedGroupsOf(seen), ...notImported(seen, access.scramUsers));
    (await connectToTarget(options))?.close();
  } catch (error) {
    if (!(error instanceof ImportError || isSourceFailure(error))) throw error;
    problems.push(error.message);
  }
  const acls = access.acls.length;
  const quotas = access.quotas.length;
  return { topics, published: [...plan.published.keys()], groups, acls, quotas, roomBytes, problems, notes };
}

/** Keeps the copies up to date until the signal, and publishes nothing. Returns the last state. */
export async function follow(options: ClusterImportOptions): Promise<CopyProgress> {
  await refuseForeignFolder(options.disk, options.dataFolder);
  const plan = await planImport(options);
  if (plan.topics.length === 0 && plan.problems.length > 0) throw ImportError.listing("nothing to copy", plan.problems);
  for (const text of [...plan.problems, ...plan.risks]) options.note(`This would stop the cut-over: ${text}.`);
  await using copier = await startCopier(options, plan);
  await copier.follow();
  return copier.progress;
}

/** Copies what is left, checks that the source is no longer in use, compares both sides, and publishes the topics. */
export async function cutOver(options: ClusterImportOptions): Promise<CutOverReport> {
  const { source, isForced } = options;
  await refuseForeignFolder(options.disk, options.dataFolder);
  const plan = await planImport(options);
  if (plan.problems.length > 0) throw ImportError.listing("nothing was published", plan.problems);
  refuseUnlessForced(options, plan.risks);
  await using copier = await startCopier(options, plan);
  const seen = await copyUntilQuiet(options, copier, (name) => !plan.published.has(name));
  const copies = compared(options, copier, seen);
  const names = copies.map(({ name }) => name);

  using resources = new DisposableStack();
  const [target, access, aborted] = await Promise.all([
    connectToTarget(options).then((client) => resources.adopt(client, () => client?.close())),
    readAccess(source, names, options),
    abortedTransactions(source.client, copies),
    prepare(options, copies, seen),
  ]);
  if (access.problems.length > 0) throw ImportError.listing("nothing was published", access.problems);
  await makeDurableFolder(options.disk, `${options.dataFolder}/__cluster`);
  // ACLs come first, so that no topic is ever open to those whom the source denies.
  const acls = await addAcls(options, access.acls);
  const quotas = await addQuotas(options, access.quotas);
  if (target !== null && acls > 0) await sleep(options.clock, ACL_DELAY_MS);
  await (target === null ? publishOnVolume(options, names) : publishThroughBrokers(target, names));

  const published = await publicationsOf(options, [...names, ...plan.published.keys()]);
  const [unserved, leftBehind] = await Promise.all([
    target === null ? [] : unservedRecords(target, copies),
    recordsLeftBehind(options, published),
    removeCopies(options, (name) => published.has(name)),
  ]);
  const isRecheckClean = plan.published.size > 0 && !isForced && leftBehind.length === 0;
  return {
    topics: copies.map(({ name, partitions }) => ({
      topic: name,
      partitions: partitions.length,
      bytes: partitions.reduce((sum, { log }) => sum + log.bytes, 0),
    })),
    groups: seen.groups.filter(({ offsets }) => offsets.length > 0).length,
    acls,
    quotas: quotas.added,
    isServed: target !== null,
    missing: [...unserved, ...leftBehind],
    notes: [
      ...plan.published.size > 0 ? [`Published before: ${[...plan.published.keys()].join(", ")}.`] : [],
      ...isRecheckClean ? ["The source has no records that were written after their cut-over."] : [],
      ...aborted,
      ...isForced ? [] : connectedGroupsOf(seen),
      ...plan.notes,
      ...quotas.notes,
      ...notImported(seen, access.scramUsers),
    ],
  };
}

/** Removes the copies of the selected topics, and returns their names. Published topics stay. @throws {DiskError} */
export async function discard(volume: Volume, selection: Selection): Promise<string[]> {
  const names = await copiedTopics(volume, selection);
  await mapLimited(names, FILES_AT_ONCE, (name) => removeCopy(volume, name));
  await Fence.revoke(volume.disk, `${volume.dataFolder}/${IMPORT_FOLDER}`, PUBLISHER_ROLE);
  return names;
}

/** Creates and removes an empty folder in `folder`, or in its nearest parent that exists. Returns why that failed. */
async function writeProblems(options: ClusterImportOptions, folder: string): Promise<string[]> {
  const { disk, random } = options;
  const probe = `${folder}/${IMPORT_FOLDER}-${random.uuid()}`;
  try {
    if (!await exists(disk, folder)) return await writeProblems(options, folderOf(folder));
    await disk.makeFolder(probe, { parents: false });
    await disk.remove(probe);
    return [];
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return [`cannot write to ${folder} (${error.kind}); check --data, and run the import as the brokers' user`];
  }
}

async function startCopier(options: ClusterImportOptions, { clusterId, sizes }: Plan): Promise<Copier> {
  const { disk, dataFolder } = options;
  for (const folder of [dataFolder, `${dataFolder}/${IMPORT_FOLDER}`, importedTopicsFolder(dataFolder)]) {
    await makeDurableFolder(disk, folder);
  }
  const copier = new Copier({ ...options, clusterId, sizes });
  options.onCopying(() => copier.progress);
  return copier;
}

/**
 * Copies until the source is idle. Returns the last observation of the source, with which the copies have caught up.
 */
async function copyUntilQuiet(
  options: ClusterImportOptions,
  copier: Copier,
  isWanted: (topic: string) => boolean,
): Promise<Observation> {
  const { source, clock, isForced } = options;
  const lookAfter = async ({ endedMs }: Observation) => {
    if (!isForced) await sleep(clock, endedMs + QUIET_MS - clock.monotonicMs());
    return await observe(source, clock, isWanted);
  };
  let before = await observe(source, clock, isWanted);
  refuseUnlessForced(options, deniedGroupsOf(before));
  await copier.catchUp();
  if (!await copier.checkFiles()) await copier.catchUp();
  let after = await lookAfter(before);
  if (!isUnchanged(before, after)) {
    // The clients may have stopped while the copy was being made, so the source gets a second chance.
    await copier.catchUp();
    for (const { producers } of copier.partitions) producers.clear();
    before = after;
    after = await lookAfter(before);
    await copier.catchUp();
  }
  refuseUnlessForced(options, await activeClients(source.client, copier.topics, [before, after]));
  return after;
}

/** Returns the copies of the observed topics. @throws {ImportError} if one does not end where the source does */
function compared(
  { isForced }: ClusterImportOptions,
  copier: Copier,
  { topics, endOffsets }: Observation,
): TopicCopy[] {
  const differences = topics.flatMap((topic) => {
    const copy = copier.topics.get(topic.name);
    if (copy === undefined || !isSameTopic(copy, topic) || copy.partitions.length !== topic.partitions.length) {
      return `${topic.name} has just changed at the source`;
    }
    return copy.partitions.flatMap((partition) => {
      const key = partitionKey(partition);
      const { endOffset } = partition.log;
      const sourceEnd = endOffsets.get(key)!;
      const agrees = isForced ? endOffset >= sourceEnd : endOffset === sourceEnd;
      return agrees ? [] : `${key} ends at offset ${sourceEnd} at the source, and at ${endOffset} in the copy`;
    });
  });
  if (differences.length > 0) throw ImportError.listing("nothing was published", differences);
  return topics.map(({ name }) => copier.topics.get(name)!);
}

async function prepare(options: ClusterImportOptions, copies: readonly TopicCopy[], seen: Observation): Promise<void> {
  const settings = await options.source.settingsOf(copies.map(({ name }) => name));
  const all = seen.groups.flatMap(({ groupId, offsets }) => offsets.map((offset) => ({ groupId, ...offset })));
  const byTopic = Map.groupBy(all, ({ topic }) => topic);
  const factors = new Map(seen.topics.map(({ name, replicationFactor }) => [name, replicationFactor]));
  await mapLimited(copies, FILES_AT_ONCE, (copy) => {
    const found = settings.get(copy.name)!;
    if (found instanceof SourceProblem) throw new ImportError(found.text);
    const own = byTopic.get(copy.name)?.filter(({ partition }) => partition < copy.partitions.length) ?? [];
    const offsets = own.map(({ groupId, partition, offset, metadata }): GroupOffset => {
      // A copy from `sinceMs` on may start after a group's offset. Move that offset to the copy's start, or the group
      // would follow `auto.offset.reset` and could skip the copied records.
      const first = copy.sinceMs === null ? 0 : copy.partitions[partition].log.startOffset;
      return { groupId, partition, offset: offset < first ? first : offset, metadata };
    });
    const replicationFactor = factors.get(copy.name)!;
    return copy.prepare({ replicationFactor, configs: found.configs, offsets, isFinal: !options.isForced });
  });
}

async function publicationsOf(volume: Volume, names: readonly string[]): Promise<Map<string, Publication>> {
  const publications = new Map<string, Publication>();
  for (const [name, standing] of await standingsOf(volume, names)) {
    if (standing.kind !== "published") throw new ImportError(`${name} was deleted or replaced as it was published`);
    publications.set(name, standing.publication);
  }
  return publications;
}

/** Returns a sentence for each partition in which the brokers do not serve all that was copied. */
async function unservedRecords(target: ClusterClient, copies: readonly TopicCopy[]): Promise<string[]> {
  const partitions = copies.flatMap(({ partitions }) => partitions);
  try {
    const ends = await offsetsAt(target.leaders(), partitions, LATEST);
    return partitions.flatMap((one, at) =>
      ends[at] >= one.log.endOffset ? [] : `${partitionKey(one)} ends at ${ends[at]} in kaas, not ${one.log.endOffset}.`
    );
  } catch (error) {
    if (!isSourceFailure(error)) throw error;
    return [`The topics are published, but kaas does not serve them yet: ${error.message}.`];
  }
}

/** Returns a sentence for each partition that has grown at the source since its cut-over. */
async function recordsLeftBehind(
  { source, isForced }: ClusterImportOptions,
  published: ReadonlyMap<string, Publication>,
): Promise<string[]> {
  const mustBeWhole = (name: string) => isForced ? published.get(name)?.isFinal : published.has(name);
  try {
    const topics = (await source.metadata()).topics.filter(({ name }) => mustBeWhole(name));
    const ends = await endOffsetsOf(source, topics);
    return topics.flatMap(({ partitions }) => partitions).flatMap((one) => {
      const key = partitionKey(one);
      const copied = published.get(one.topic)!.endOffsets[one.partition] ?? 0;
      const offsets = `offsets ${copied} to ${ends.get(key)! - 1}`;
      return ends.get(key)! > copied ? `${key} has grown at the source since its cut-over: kaas lacks ${offsets}.` : [];
    });
  } catch (error) {
    if (!isSourceFailure(error)) throw error;
    return [`Whether the source has got more records since could not be checked: ${error.message}.`];
  }
}

async function removeCopies(options: ClusterImportOptions, isPublished: (topic: string) => boolean): Promise<void> {
  const names = (await copiedTopics(options, options.source.selection)).filter(isPublished);
  await mapLimited(names, FILES_AT_ONCE, (name) => removeCopy(options, name));
}

function refuseUnlessForced({ isForced, note }: ClusterImportOptions, reasons: readonly string[]): void {
  if (reasons.length === 0) return;
  const advice = "remove these causes and run the command again; with --force, kaas may lack records or offsets";
  if (!isForced) throw ImportError.listing(`nothing was published (${advice})`, reasons);
  for (const reason of reasons) note(warning(reason));
}

function warning(text: string): string {
  return `Warning: ${text}.`;
}

function deniedGroupsOf({ deniedGroups }: Observation): string[] {
  return deniedGroups.map((groupId) => `this user lacks the right Describe on the group ${groupId} at the source`);
}

function connectedGroupsOf({ groups }: Observation): string[] {
  return groups.filter(({ members }) => members.length > 0)
    .map((group) => `The group ${group.groupId} has members at the source${membersText(group)}.`);
}

function notImported({ shareGroups }: Observation, scramUsers: readonly string[]): string[] {
  return [
    ...scramUsers.length > 0
      ? [`Not imported: the passwords of ${scramUsers.join(", ")}. Set them with "kaas users".`]
      : [],
    ...shareGroups.length > 0 ? [`Not imported: the share groups ${shareGroups.join(", ")}.`] : [],
    "Never imported: passwords, delegation tokens, schemas, and the settings of brokers and groups.",
  ];
}
