/**
 * Makes a new data folder from the log folders of a stopped Kafka cluster.
 *
 * Invariants:
 * - Kafka's folders are only read.
 * - A topic is imported with all its partitions or not at all, and the report names what is missing.
 * - What the folders do not tell is not guessed: a topic whose retention is unknown keeps its records.
 * - No broker starts on the data folder before everything in it is durable.
 */

import { RestoredSettings, type RetentionReport } from "../../../backup/restored_settings.ts";
import type { Random } from "../../../base/clock.ts";
import { counted } from "../../../base/counted.ts";
import { isRefusal } from "../../../base/errors.ts";
import { silentLogger } from "../../../base/observability/logger.ts";
import { refuseKafkaFolder } from "../../../cluster/controller/startup_checks.ts";
import { clusterIdOf, uuidText } from "../../../cluster/membership/cluster_id.ts";
import { writeTopicFiles } from "../../../cluster/topics/topic_files.ts";
import {
  isInternalTopic,
  METADATA_TOPIC,
  OFFSETS_TOPIC,
  topicNameProblem,
} from "../../../cluster/topics/topic_name.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { scopedTreatment } from "../../../config/listener_scope.ts";
import { brokerSetting } from "../../../config/settings.ts";
import {
  effectiveSettings,
  KEEP_RECORDS,
  overridesToJson,
  parseOverrides,
  type TopicOverrides,
} from "../../../config/topic_config.ts";
import { brokerSynonyms } from "../../../config/topic_settings.ts";
import { AclStore } from "../../../security/authorization/acl_store.ts";
import { aclFromWire } from "../../../security/authorization/acl_wire.ts";
import { logConfigOf } from "../../../storage/log/log_config.ts";
import { temporaryPath } from "../../../volume/disk/atomic_replace.ts";
import { createClaim } from "../../../volume/disk/claim.ts";
import { makeDurableFolder } from "../../../volume/disk/durable_folder.ts";
import { unfitNames, unfitNameText } from "../../../volume/disk/unfit_names.ts";
import { clusterFolderOf, clusterPath, UNFINISHED_IMPORT } from "../../../volume/layout.ts";
import { ownNames, refuseTakenNames } from "../../../volume/own_entries.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { storedAcls } from "../../operations/acls.ts";
import { GroupJournals } from "../group_journals.ts";
import { ImportError, type ImportReport } from "../outcome.ts";
import { type Commit, committingProducers, readCommits } from "./coordinator_state.ts";
import { endOf, type LogReadContext, newestReplica, type ReplicaEnd } from "./kafka_log.ts";
import { type KafkaTopic, KraftMetadata, SCRAM_USERS } from "./kraft_metadata.ts";
import { type LogFolder, readLogFolder, type Replica } from "./log_folders.ts";
import { copyPartition } from "./partition_copy.ts";

export interface ImportOptions extends StateOptions {
  readonly random: Random;
  readonly sources: readonly string[];
  /** Must be empty or missing. */
  readonly dataFolder: string;
  /** Whether to read the folders of brokers that did not shut down cleanly. */
  readonly allowsUnclean: boolean;
  /** Whether to leave the ACLs out, and let a broker without an authorizer serve the topics. */
  readonly mayServeOpenly: boolean;
  /** Called once with the bytes to copy. Returns what is called as they are copied. */
  onStart(totalBytes: number): (bytes: number, topic: string) => void;
}

export interface FolderImportReport extends ImportReport {
  /** Whether a broker needs an authorizer to start. */
  isSecured: boolean;
  /** The topics whose retention time was in Kafka's `server.properties`, and is now unlimited. */
  readonly unlimited: string[];
  readonly retention: { readonly topic: string; readonly retention: RetentionReport }[];
}

/**
 * Runs the import; durable when it resolves.
 * @throws {ImportError} if the folders cannot be imported; nothing has been written then
 * @throws {DiskError}
 */
export async function importFolders(options: ImportOptions): Promise<FolderImportReport> {
  const { disk, sources } = options;
  await assertEmpty(options);
  const folders = await Array.fromAsync(sources, (path) => readLogFolder(disk, path));
  const clusterIds = [...new Set(folders.flatMap(({ clusterId }) => clusterId ?? []))];
  if (clusterIds.length > 1) throw new ImportError(`the folders belong to several clusters: ${clusterIds.join(", ")}`);
  const unclean = folders.find(({ isClean }) => !isClean);
  if (unclean !== undefined && !options.allowsUnclean) {
    throw new ImportError(`the broker of ${unclean.path} is running or has crashed: stop it, or use --unclean`);
  }
  return await new Import(options, folders).run(clusterIds.at(0));
}

async function assertEmpty({ disk, dataFolder }: ImportOptions, marker?: string): Promise<void> {
  await refuseKafkaFolder(disk, dataFolder);
  if ((await ownNames(disk, dataFolder)).some((name) => name !== marker)) {
    throw new ImportError(`${dataFolder} is not empty; an import from folders makes a new data folder`);
  }
}

class Import {
  readonly #report: FolderImportReport = {
    topics: [],
    groups: 0,
    missing: [],
    notes: [],
    isSecured: false,
    unlimited: [],
    retention: [],
  };
  readonly #readContext: LogReadContext;
  /** By topic. */
  readonly #replicas: Map<string, Replica[]>;
  /** For each replica that was chosen, the others of its partition. */
  readonly #spares = new Map<Replica, Replica[]>();
  /** Null for a cluster with ZooKeeper. */
  #metadata: KraftMetadata | null = null;
  #committing: ReadonlySet<number> = new Set();

  constructor(private readonly options: ImportOptions, private readonly folders: readonly LogFolder[]) {
    this.#readContext = { disk: options.disk, note: (text) => this.#report.notes.push(text) };
    this.#replicas = Map.groupBy(folders.flatMap(({ replicas }) => replicas), ({ topic }) => topic);
  }

  async run(clusterId: string | undefined): Promise<FolderImportReport> {
    const { disk, dataFolder } = this.options;
    const topics = await this.#findTopics();
    const logs = new Map<string, Replica[]>();
    for (const topic of topics) {
      await this.#attempt(topic.name, async () => logs.set(topic.name, await this.#logsOf(topic)));
    }
    for (const log of logs.get("__transaction_state") ?? []) {
      await this.#attempt(`__transaction_state-${log.partition}`, async () => {
        const found = await this.#withSpares(log, (replica) => committingProducers(this.#readContext, replica));
        this.#committing = found.union(this.#committing);
      });
    }
    if (logs.has("__share_group_state")) this.#readContext.note("Not imported: share groups.");

    await refuseTakenNames(disk, dataFolder, logs.keys());
    const marker = `${dataFolder}/${UNFINISHED_IMPORT}`;
    await makeDurableFolder(disk, dataFolder);
    if (!await createClaim(disk, marker)) throw new ImportError(`another import writes to ${dataFolder}`);
    // Check again: reading Kafka's folders took a while, and a broker could start here until the marker existed.
    await assertEmpty(this.options, UNFINISHED_IMPORT).catch(async (error) => {
      await disk.remove(marker);
      throw error;
    });
    await makeDurableFolder(disk, clusterFolderOf(dataFolder));
    const { random } = this.options;
    await clusterIdOf({ disk, random, logger: silentLogger, clusterFolder: clusterFolderOf(dataFolder) }, clusterId);
    await this.#protect();
    const copied = topics.filter(({ name }) => logs.has(name) && !isInternalTopic(name));
    const advance = this.options.onStart(bytesOf(copied.flatMap(({ name }) => logs.get(name)!)));
    const unfit = await unfitNames(disk, temporaryPath(disk, `${dataFolder}/names`), copied.map(({ name }) => name));
    for (const topic of copied) {
      const { name } = topic;
      await this.#attempt(name, async () => {
        const problem = topicNameProblem(name) ?? (unfit.includes(name) ? unfitNameText(name) : null);
        if (problem !== null) throw new ImportError(problem);
        await this.#copy(topic, logs.get(name)!, (bytes) => advance(bytes, name));
      });
    }
    await this.#copyOffsets(logs.get(OFFSETS_TOPIC) ?? [], copied);
    await disk.syncFolder(dataFolder);
    await disk.remove(marker);
    await disk.syncFolder(dataFolder);
    return this.#report;
  }

  /** Copies the ACLs, and keeps a broker without an authorizer from serving a cluster that had ACLs or users. */
  async #protect(): Promise<void> {
    const { disk, dataFolder, mayServeOpenly } = this.options;
    const found = [...this.#metadata?.acls.values() ?? []];
    if (found.length === 0 && !this.#metadata?.others.has(SCRAM_USERS)) return;
    if (mayServeOpenly) return this.#readContext.note("The source is secured, and its ACLs are left out.");
    await makeDurableFolder(disk, clusterPath(dataFolder, "secure"));
    this.#report.isSecured = true;
    const acls = found.flatMap((wire) => {
      const acl = aclFromWire(wire);
      if (acl === null) {
        this.#report.missing.push(`An ACL of an unknown kind was not imported: ${JSON.stringify(wire)}.`);
      }
      return acl ?? [];
    });
    if (acls.length > 0) await storedAcls(await AclStore.load(this.options)).create(acls);
    this.#readContext.note(
      `Added ${counted(acls.length, "ACL")}. kaas must start with --secure, or with an authorizer.`,
    );
  }

  async #attempt(what: string, work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof ImportError)) throw error;
      this.#report.missing.push(`${what} was not imported: ${error.message}.`);
    }
  }

  async #findTopics(): Promise<KafkaTopic[]> {
    const { note } = this.#readContext;
    const log = this.#replicas.get(METADATA_TOPIC);
    if (log === undefined) {
      if (this.folders.some(({ isKraft }) => isKraft)) {
        this.#report.missing.push("Topics and partitions may be missing: add the folder that metadata.log.dir names.");
      }
      note(
        "The folders have no metadata log, as with ZooKeeper or metadata.log.dir. The settings of topics, ACLs, users " +
          "and quotas are unknown, and partitions are counted as found. Topics keep all records until you alter them.",
      );
      return Array.from(this.#replicas, ([name, replicas]) => {
        const replicationFactor = replicas.filter(({ partition }) => partition === 0).length;
        const length = replicas.reduce((count, { partition }) => Math.max(count, partition + 1), 0);
        const partitions = Array.from({ length }, () => ({ replicationFactor, leaderEpoch: 0, lastLeader: -1 }));
        return { name, topicId: this.options.random.uuid(), partitions };
      });
    }
    const metadata = this.#metadata = await this.#withSpares(
      await this.#choose(log),
      (replica) => KraftMetadata.read(this.#readContext, replica),
    );
    if (metadata.others.size > 0) note(`Not imported: ${[...metadata.others].join(", ")}.`);
    const defaults: string[] = [];
    for (const [name, value] of metadata.defaults) {
      const scoped = scopedTreatment(name, value);
      if (scoped?.kind === "refused") note(`Not imported: ${name} of the brokers (${scoped.reason}).`);
      else if (scoped?.kind !== "without effect" && brokerSetting(name)?.effect !== "accepted") defaults.push(name);
    }
    if (defaults.length > 0) {
      note(`Set these cluster-wide settings again; imported topics have them as their own: ${defaults.join(", ")}.`);
    }
    this.#reportStrays(metadata);
    return [...metadata.topics.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Reports the replicas that the metadata log does not list: that log may be older than the replicas. */
  #reportStrays({ topics, deleted }: KraftMetadata): void {
    const byName = new Map(topics.values().map((topic) => [topic.name, topic]));
    const deletedIds = new Set<string | undefined>(deleted.map(uuidText));
    for (const replica of this.folders.flatMap(({ replicas }) => replicas)) {
      const { topic, partition, topicId, path } = replica;
      const known = byName.get(topic);
      if (topic === METADATA_TOPIC || (known?.partitions[partition] && hasIdOf(replica, known))) continue;
      if (deletedIds.has(topicId)) this.#readContext.note(`Not imported: ${path}, of a deleted topic.`);
      else {
        this.#report.missing.push(
          `${path} was not imported: its topic was deleted, or the metadata log is too old.`,
        );
      }
    }
  }

  /** Returns the replica to copy, and reports any sign that it lacks records. */
  async #choose(replicas: readonly Replica[], leader?: number): Promise<Replica> {
    const ends: ReplicaEnd[] = [];
    const damages: ImportError[] = [];
    for (const replica of replicas) {
      try {
        ends.push(await endOf(this.options.disk, replica));
      } catch (error) {
        if (!(error instanceof ImportError)) throw error;
        damages.push(error);
      }
    }
    if (ends.length === 0) throw damages[0];
    const { replica, offset } = newestReplica(ends, leader);
    for (const damage of damages) this.#reportReplaced(replica, damage);
    const acknowledged = Math.max(...replicas.map(({ highWatermark }) => highWatermark));
    if (offset < acknowledged) {
      this.#report.missing.push(`${replica.path} ends at offset ${offset}, but Kafka had reached ${acknowledged}.`);
    }
    this.#spares.set(replica, ends.map((end) => end.replica).filter((one) => one !== replica));
    return replica;
  }

  #reportReplaced({ topic, partition }: Replica, { message }: ImportError): void {
    this.#report.missing.push(`${topic}-${partition} is from another replica, and may lack records: ${message}.`);
  }

  /** Calls `read` with a replica, and with the next best replica whenever `read` finds damage. */
  async #withSpares<T>(replica: Replica, read: (replica: Replica) => Promise<T>): Promise<T> {
    try {
      return await read(replica);
    } catch (error) {
      const spares = this.#spares.get(replica)!;
      if (!(error instanceof ImportError) || spares.length === 0) throw error;
      this.#reportReplaced(replica, error);
      return await this.#withSpares(await this.#choose(spares), read);
    }
  }

  /** Returns the replica to copy for each partition. */
  async #logsOf(topic: KafkaTopic): Promise<Replica[]> {
    const { name, partitions } = topic;
    // A broker that was down may still have an earlier topic of this name.
    const own = this.#replicas.get(name)?.filter((one) => this.#metadata === null || hasIdOf(one, topic)) ?? [];
    if (new Set(own.flatMap(({ topicId }) => topicId ?? [])).size > 1) {
      throw new ImportError("its folders have different topic IDs; leave out the broker that missed its deletion");
    }
    const byPartition = Map.groupBy(own, ({ partition }) => partition);
    return await Array.fromAsync(partitions, ({ lastLeader }, index) => {
      const replicas = byPartition.get(index);
      if (replicas === undefined) throw new ImportError(`partition ${index} is in none of the folders`);
      if (lastLeader >= 0 && !replicas.some(({ nodeId }) => nodeId === lastLeader)) {
        this.#report.missing.push(
          `${name}-${index} may lack records: add the folders of broker ${lastLeader}, its leader.`,
        );
      }
      return this.#choose(replicas, lastLeader);
    });
  }

  async #copy({ name, topicId, partitions }: KafkaTopic, logs: readonly Replica[], onCopied: (bytes: number) => void) {
    const { disk, clock, dataFolder } = this.options;
    const folder = `${dataFolder}/${name}`;
    const known = this.#metadata === null ? KEEP_RECORDS : this.#overridesOf(name, this.#metadata);
    const isUnlimited = !known.has("retention.ms") &&
      effectiveSettings(known, BrokerConfig.of())["cleanup.policy"].includes("delete");
    const overrides: TopicOverrides = isUnlimited ? new Map([...known, ["retention.ms", -1]]) : known;
    const settings = RestoredSettings.ofImport(this.options, overrides);
    const config = logConfigOf(effectiveSettings(overrides, BrokerConfig.of()), BrokerConfig.of());
    const copyContext = { ...this.#readContext, clock, config, committing: this.#committing, onCopied };
    try {
      for (const [index, log] of logs.entries()) {
        await this.#withSpares(log, async (replica) => {
          if (replica !== log) await disk.remove(`${folder}/${index}`, { recursive: true });
          await copyPartition(
            { ...copyContext, leaderEpoch: partitions[index].leaderEpoch },
            replica,
            `${folder}/${index}`,
          );
        });
        await settings.protect(`${folder}/${index}`);
      }
    } catch (error) {
      if (error instanceof ImportError) await disk.remove(folder, { recursive: true });
      throw error;
    }
    const { replicationFactor } = partitions[0];
    await writeTopicFiles(disk, folder, { topicId, replicationFactor, config: overridesToJson(settings.overrides) });
    if (isUnlimited) this.#report.unlimited.push(name);
    this.#report.retention.push({ topic: name, retention: settings.retention });
    this.#report.topics.push({ topic: name, partitions: logs.length, bytes: bytesOf(logs) });
  }

  #overridesOf(topic: string, metadata: KraftMetadata): TopicOverrides {
    const texts = new Map(metadata.settingsOf(topic));
    // Without the cluster's defaults, retention could delete what Kafka kept. Dynamic defaults use topic units.
    for (const [name, [synonym]] of Object.entries(brokerSynonyms)) {
      const text = metadata.defaults.get(synonym.name);
      if (text !== undefined && !texts.has(name) && brokerSetting(synonym.name)?.effect === "applied") {
        texts.set(name, text);
      }
    }
    if (texts.get("remote.storage.enable")?.toLowerCase() === "true") {
      this.#report.missing.push(`${topic} lacks the records that are only in tiered storage.`);
      texts.delete("remote.storage.enable");
    }
    return new Map([...texts].flatMap((entry) => {
      const parsed = parseOverrides([entry]);
      if (!isRefusal(parsed)) return [...parsed];
      this.#readContext.note(`Not imported: the setting ${entry[0]} of ${topic}.`);
      return [];
    }));
  }

  async #copyOffsets(logs: readonly Replica[], topics: readonly KafkaTopic[]): Promise<void> {
    const found: Commit[][] = [];
    for (const log of logs) {
      const read = async (replica: Replica) =>
        found.push(await readCommits(this.#readContext, replica, this.#committing));
      await this.#attempt(`${OFFSETS_TOPIC}-${log.partition}`, () => this.#withSpares(log, read));
    }
    const imported = new Set(this.#report.topics.map(({ topic }) => topic));
    const commits = found.flat().filter(({ topic }) => imported.has(topic));
    const byTopic = Map.groupBy(commits, ({ topic }) => topic);
    await using journals = new GroupJournals(this.options);
    for (const topic of topics) await journals.commit(topic, byTopic.get(topic.name) ?? []);
    this.#report.groups = new Set(commits.map(({ groupId }) => groupId)).size;
  }
}

function hasIdOf({ topicId }: Replica, topic: KafkaTopic): boolean {
  return topicId === undefined || topicId === uuidText(topic.topicId);
}

function bytesOf(logs: readonly Replica[]): number {
  return logs.flatMap(({ segments }) => segments).reduce((sum, { bytes }) => sum + bytes, 0);
}
