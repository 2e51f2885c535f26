/**
 * Imports topics from a running cluster, over the Kafka protocol.
 *
 * Invariants:
 * - The source is only read.
 * - A topic is invisible until a cut-over has compared its copy with the source, and then appears whole.
 * - No topic, ACL or quota of the cluster is replaced.
 * - An import that ends at any point can be run again, and goes on from its last checkpoint.
 */

import { mapLimited } from "../../../base/async/map_limited.ts";
import { sleep } from "../../../base/clock.ts";
import { PUBLISHER_ROLE, refuseForeignFolder } from "../../../cluster/controller/startup_checks.ts";
import type { GroupOffset } from "../../../cluster/topics/deleted_topics.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { partitionKey } from "../../../partition_state.ts";
import { folderOf } from "../../../volume/disk/atomic_replace.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../../volume/disk/durable_folder.ts";
import { exists } from "../../../volume/disk/exists.ts";
import { Fence } from "../../../volume/fence.ts";
import { clusterFolderOf, clusterPath, IMPORT_FOLDER, importedTopicsFolder } from "../../../volume/layout.ts";
import { ImportError, type ImportReport } from "../outcome.ts";
import { addAcls, addQuotas } from "./access.ts";
import {
  abortedTransactions,
  groupsIn,
  isUnchanged,
  type Observation,
  observe,
  observeGroups,
  type Watch,
} from "./activity.ts";
import { compare, type Comparison } from "./comparison.ts";
import { Copier, type CopyProgress } from "./copier.ts";
import { type Circumstances, type Finding, findings, type Verdict, verdictOf } from "./findings.ts";
import { type Plan, planImport, type PlanOptions } from "./plan.ts";
import { connectToTarget, publish, type TargetOptions } from "./publish.ts";
import { damagedRecords } from "./records.ts";
import { isSourceFailure, type Selection } from "./source.ts";
import { copiedTopics, FILES_AT_ONCE, isSameTopic, removeCopy, type TopicCopy, type Volume } from "./topic_copy.ts";
import { unselectedTopics } from "./unselected_topics.ts";

export interface ClusterImportOptions extends PlanOptions, TargetOptions {
  /** Bytes per second; Infinity for no limit. */
  readonly rateLimit: number;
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
  /** Whether the source has an authorizer, or asks for a login. */
  readonly isSecured: boolean;
  readonly endOffsets: EndOffsets;
}

/** Where the partitions of each published topic ended at its cut-over. Records from there on were written to kaas. */
export type EndOffsets = Readonly<Record<string, readonly number[]>>;

/** What a cut-over would find now, and what has become of the topics that are published. */
export interface DryRun extends Pick<Plan, "topics" | "roomBytes">, Verdict {
  readonly published: readonly string[];
  readonly endOffsets: EndOffsets;
  readonly groups: number;
  readonly acls: number;
  readonly quotas: number;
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
  const plan = await planImport(options);
  const { topics, published, roomBytes } = plan;
  const pending = topics.map(({ topic }) => topic);
  const before = await observe(options.source, options.clock);
  const after = pending.length > 0 && !hasObstacle(plan) ? await observeAgain(options, before) : before;
  const { access, findings: found } = await compareWithoutCopies(options, plan, before, after);
  const verdict = judged(options, "check", [
    ...found,
    ...findings("obstacle", pending.length > 0 ? await writeProblems(options, options.dataFolder) : []),
    // After a cut-over, success must mean that the source is no longer needed for any selected topic.
    ...published.size > 0 ? topicsLeftBehind(plan) : [],
    ...await damagedRecords(options, published),
  ]);
  return {
    topics,
    published: [...published.keys()],
    endOffsets: endOffsetsOf(plan),
    groups: groupsIn(after, pending).length,
    acls: access.acls.length,
    quotas: access.quotas.length,
    roomBytes,
    ...verdict,
  };
}

/** Keeps the copies up to date until the signal, and publishes nothing. Returns the last state. */
export async function follow(options: ClusterImportOptions): Promise<CopyProgress> {
  await refuseForeignFolder(options.disk, options.dataFolder);
  const plan = await planImport(options);
  const { problems } = judged(options, "publication", plan.findings);
  if (plan.topics.length === 0 && hasObstacle(plan)) throw ImportError.listing("nothing to copy", problems);
  for (const text of problems) options.note(`This would stop the cut-over: ${text}.`);
  await noteUnselected(options, plan);
  await using copier = await startCopier(options, plan);
  await copier.follow();
  return copier.progress;
}

async function noteUnselected(options: ClusterImportOptions, plan: Plan): Promise<void> {
  if (plan.unselected.length === 0) return;
  const keys = plan.topics.flatMap(({ topic, partitions }) =>
    Array.from({ length: partitions }, (_, partition) => partitionKey({ topic, partition }))
  );
  // A coordinator that is down must not prevent the copy. The cut-over looks at the groups again.
  const { groups } = await observeGroups(options.source.client, { keys: new Set(keys), asked: null })
    .catch((error) => isSourceFailure(error) ? { groups: [] } : Promise.reject(error));
  const { notes, warnings } = judged(options, "check", await unselectedTopics(options, plan, groups));
  for (const text of [...notes, ...warnings.map((text) => `Warning: ${text}.`)]) options.note(text);
}

/** Copies what is left, checks that the source is no longer in use, compares both sides, and publishes the topics. */
export async function cutOver(options: ClusterImportOptions): Promise<CutOverReport> {
  const { source, clock } = options;
  await refuseForeignFolder(options.disk, options.dataFolder);
  const firstPlan = await planImport(options);
  const first = await observe(source, clock);
  await refuseBeforeCopying(options, firstPlan, first);
  await using copier = await startCopier(options, firstPlan);
  const watch = await copyUntilQuiet(options, copier, first);

  return await withTarget(options, async (client) => {
    const plan = await planImport(options);
    const comparison = await compare(options, { plan, watch, client });
    const accepted = acceptOrRefuse(options, comparison);
    const copies = completeCopies(options, plan, watch);
    const names = copies.map(({ name }) => name);
    const aborted = await abortedTransactions(source.client, copies);
    await prepare(options, plan, copies, watch);
    // ACLs come first, so that no topic is ever open to those whom the source denies.
    const acls = await protect(options, { plan, comparison, client });
    await publish(options, client, names, comparison.schemas);
    const copied = await copiedTopics(options, source.selection);
    const obsolete = copied.filter((name) => names.includes(name) || plan.published.has(name));
    await mapLimited(obsolete, FILES_AT_ONCE, (name) => removeCopy(options, name));

    const result = await checkPublication(options, client);
    // Applications wait for a cut-over, so only a run that has nothing to publish reads all records.
    const damage = names.length === 0 ? await damagedRecords(options, plan.published) : [];
    const { problems, warnings, notes } = judged(options, "check", [...result.findings, ...damage]);
    const warned = new Set([...accepted.warnings, ...warnings]).difference(new Set(problems));
    return {
      topics: copies.map(({ name, partitions }) => ({
        topic: name,
        partitions: partitions.length,
        bytes: partitions.reduce((sum, { log }) => sum + log.bytes, 0),
      })),
      groups: groupsIn(watch.after, names).length,
      acls,
      quotas: comparison.access.quotas.length,
      isServed: client !== null,
      isSecured: plan.access.isSecured,
      endOffsets: result.endOffsets,
      missing: problems.map((text) => `Problem: ${text}.`),
      notes: [
        ...plan.published.size > 0 ? [`Published before: ${[...plan.published.keys()].join(", ")}.`] : [],
        ...aborted,
        ...new Set([...accepted.notes, ...notes]),
        ...Array.from(warned, (text) => `Warning: ${text}.`),
      ],
    };
  });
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

/** Spares the copy if the cut-over would be refused anyway. @throws {ImportError} */
async function refuseBeforeCopying(options: ClusterImportOptions, plan: Plan, first: Observation): Promise<void> {
  const comparison = await compareWithoutCopies(options, plan, first, first);
  if (hasObstacle(comparison)) acceptOrRefuse(options, comparison);
  // Clients may still stop while the copy is made.
  const lasting = comparison.findings.filter(({ kind }) => kind !== "client");
  if (judged(options, "publication", lasting).problems.length === 0) return;
  // The refusal must name all that --force would accept, and active clients take a second observation to find.
  acceptOrRefuse(options, await compareWithoutCopies(options, plan, first, await observeAgain(options, first)));
}

/** Copies until the source is idle, or has had its chance to be. */
async function copyUntilQuiet(options: ClusterImportOptions, copier: Copier, before: Observation): Promise<Watch> {
  await copier.catchUp();
  if (!await copier.checkFiles()) await copier.catchUp();
  let after = await observeAgain(options, before);
  if (!isUnchanged(before, after)) {
    // The clients may have stopped while the copy was being made, so the source gets a second chance.
    await copier.catchUp();
    for (const { producers } of copier.partitions) producers.clear();
    before = after;
    after = await observeAgain(options, before);
    await copier.catchUp();
  }
  return { before, after, copies: copier.topics };
}

async function observeAgain({ source, clock, isSample }: PlanOptions, { endedMs }: Observation): Promise<Observation> {
  if (!isSample) await sleep(clock, endedMs + QUIET_MS - clock.monotonicMs());
  return await observe(source, clock);
}

/** Returns the copies of the plan's topics. @throws {ImportError} if one does not end where the source does */
function completeCopies(options: ClusterImportOptions, plan: Plan, { after, copies }: Watch): TopicCopy[] {
  const observed = new Map(after.topics.map((topic) => [topic.name, topic]));
  const differences = plan.topics.flatMap(({ topic: name }) => {
    const topic = observed.get(name);
    const copy = copies.get(name);
    if (!topic || !copy || !isSameTopic(copy, topic) || copy.partitions.length !== topic.partitions.length) {
      return `${name} has just changed at the source`;
    }
    return copy.partitions.flatMap((partition) => {
      const key = partitionKey(partition);
      const { endOffset } = partition.log;
      const sourceEnd = after.bounds.get(key)!.endOffset;
      const agrees = acceptsRisks(options) ? endOffset >= sourceEnd : endOffset === sourceEnd;
      return agrees ? [] : `${key} ends at offset ${sourceEnd} at the source, and at ${endOffset} in the copy`;
    });
  });
  if (differences.length > 0) throw ImportError.listing("nothing was published", differences);
  return plan.topics.map(({ topic }) => copies.get(topic)!);
}

async function prepare({ isSample }: PlanOptions, plan: Plan, copies: readonly TopicCopy[], { before, after }: Watch) {
  const all = after.groups.flatMap(({ groupId, isShare, offsets }) =>
    offsets.map((offset) => ({ groupId, isShare, ...offset }))
  );
  const byTopic = Map.groupBy(all, ({ topic }) => topic);
  const factors = new Map(after.topics.map(({ name, replicationFactor }) => [name, replicationFactor]));
  await mapLimited(copies, FILES_AT_ONCE, (copy) => {
    const own = byTopic.get(copy.name) ?? [];
    const offsets = own.filter(({ isShare }) => !isShare).map(
      ({ groupId, partition, offset, metadata }): GroupOffset => {
        // A copy from `sinceMs` on may start after a group's offset. Move that offset to the copy's start, or the group
        // would follow `auto.offset.reset` and could skip the copied records.
        const first = copy.sinceMs === null ? 0 : copy.partitions[partition].log.startOffset;
        return { groupId, partition, offset: offset < first ? first : offset, metadata };
      },
    );
    const shares = Map.groupBy(own.filter(({ isShare }) => isShare), ({ partition }) => partition);
    const sharesOf = (partition: number) =>
      (shares.get(partition) ?? []).map((one) => {
        const { startOffset, endOffset } = copy.partitions[partition].log;
        // A group without lag has finished all that the partition had at the earlier observation.
        const finished = one.lag === 0 ? before.bounds.get(partitionKey(one))?.stableOffset ?? 0 : 0;
        const first = Math.max(Number(one.offset), finished, startOffset);
        return { groupId: one.groupId, startOffset: Math.min(first, endOffset), runs: [] };
      });
    return copy.prepare({
      replicationFactor: factors.get(copy.name)!,
      configs: plan.settings.get(copy.name)!.configs,
      offsets,
      positions: own.map(({ groupId, partition, offset }) => ({ groupId, partition, offset: Number(offset) })),
      isFinal: !isSample,
    }, sharesOf);
  });
}

/** Puts the ACLs and quotas into force. Returns how many ACLs were added. */
async function protect(
  options: ClusterImportOptions,
  { plan, comparison: { access }, client }: { plan: Plan; comparison: Comparison; client: ClusterClient | null },
): Promise<number> {
  const { disk, clock, dataFolder, mayServeOpenly } = options;
  await makeDurableFolder(disk, clusterFolderOf(dataFolder));
  if (plan.access.isSecured && !mayServeOpenly && plan.topics.length > 0) {
    // While this folder exists, no broker starts without an authorizer.
    await makeDurableFolder(disk, clusterPath(dataFolder, "secure"));
  }
  const added = await addAcls(options, access.acls);
  await addQuotas(options, access.quotas);
  if (client !== null && added > 0) await sleep(clock, ACL_DELAY_MS);
  return added;
}

/** Compares both sides once more, since the source may have changed while the topics were being published. */
async function checkPublication(options: ClusterImportOptions, client: ClusterClient | null) {
  try {
    const plan = await planImport(options);
    const seen = await observe(options.source, options.clock);
    const watch = { before: seen, after: seen, copies: new Map() };
    const comparison = await compare(options, { plan, watch, client });
    return { findings: [...comparison.findings, ...topicsLeftBehind(plan)], endOffsets: endOffsetsOf(plan) };
  } catch (error) {
    if (!isSourceFailure(error)) throw error;
    const text = `the topics are published, but not checked (${error.message}); run the command with --dry-run`;
    return { findings: findings("obstacle", [text]), endOffsets: {} };
  }
}

function topicsLeftBehind({ topics }: Plan): Finding[] {
  return findings("loss", topics.map(({ topic }) => `${topic} is not in kaas; cut it over too, or give --exclude`));
}

function compareWithoutCopies(options: ClusterImportOptions, plan: Plan, before: Observation, after: Observation) {
  const watch = { before, after, copies: new Map() };
  return withTarget(options, (client) => compare(options, { plan, watch, client }));
}

async function withTarget<T>(options: TargetOptions, work: (client: ClusterClient | null) => Promise<T>): Promise<T> {
  const client = await connectToTarget(options);
  return await work(client).finally(() => client?.close());
}

/** Returns the verdict if it allows a publication. @throws {ImportError} */
function acceptOrRefuse(options: ClusterImportOptions, comparison: Comparison): Verdict {
  const verdict = judged(options, "publication", comparison.findings);
  if (verdict.problems.length === 0) return verdict;
  const advice = " (remove these causes and run the command again; --force accepts them all, " +
    "but aborts open transactions in kaas, and loses what clients still write or commit at the source)";
  // The list is never cut short, since the user may decide to accept it.
  throw ImportError.listingAll(`nothing was published${hasObstacle(comparison) ? "" : advice}`, verdict.problems);
}

function judged(options: ClusterImportOptions, step: Circumstances["step"], found: readonly Finding[]): Verdict {
  const namesTopics = options.source.selection.topics !== null;
  return verdictOf(found, { step, acceptsRisks: acceptsRisks(options), namesTopics });
}

function acceptsRisks({ isForced, isSample }: ClusterImportOptions): boolean {
  return isForced || isSample;
}

function hasObstacle({ findings }: Plan | Comparison): boolean {
  return findings.some(({ kind }) => kind === "obstacle");
}

function endOffsetsOf({ published }: Plan): EndOffsets {
  return Object.fromEntries(Array.from(published, ([name, { endOffsets }]) => [name, endOffsets]));
}
