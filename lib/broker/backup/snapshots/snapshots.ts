/**
 * Takes snapshots, by leading all brokers through the steps of `snapshot_participant.ts`. Any broker may, at any time.
 */

import { createHash } from "node:crypto";
import type { BackupSnapshot, SnapshotBasis } from "../../../backup/base_backups.ts";
import type { ChainPlace } from "../../../backup/repository/repository.ts";
import type { Suspect } from "../../../backup/snapshot_upload.ts";
import {
  type ClusterFileSource,
  readClusterFiles,
  writeClusterFiles,
} from "../../../backup/snapshots/cluster_files.ts";
import {
  holesIn,
  isListed,
  isSelected,
  isSnapshotId,
  type Snapshot,
  snapshotIdOf,
  SnapshotStore,
} from "../../../backup/snapshots/snapshot_store.ts";
import { Mutex } from "../../../base/async/mutex.ts";
import { settleAll } from "../../../base/async/settle_all.ts";
import { within } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { exactJson } from "../../../base/int64.ts";
import { offsetsText } from "../../../base/offset_range.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import { coordinatorKinds, hasSchemaJournal, journalKinds } from "../../../cluster/membership/shard_layout.ts";
import type { TopicDefinition } from "../../../cluster/topics/deleted_topics.ts";
import { definitionOf, type Topic, type Topics } from "../../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../../network/client/broker_connections.ts";
import type { Progress } from "../../../operations/declaration.ts";
import { snapshotStepRequest, snapshotStepResponse } from "../../../protocol/messages/snapshots.ts";
import type { Replacement } from "../../../volume/disk/atomic_replace.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import { ClusterCut } from "./cluster_cut.ts";
import { retryDuringFailover, unavailable } from "./failures.ts";
import {
  type Ends,
  type Extent,
  OFFLINE,
  SnapshotParticipant,
  type Step,
  type StepReply,
  type StepRequest,
  UNKNOWN_STEP,
} from "./snapshot_participant.ts";

export interface SnapshotParams {
  readonly kind: Snapshot["kind"];
  /** Names and `prefix*` patterns; null for the whole cluster. */
  readonly topics: readonly string[] | null;
  readonly name?: string | null;
  readonly progress?: Progress;
}

/** What a cut has captured besides logs and journals. */
export interface ClusterMetadata {
  readonly topics: TopicDefinition[];
  readonly files: readonly Replacement[];
}

/** Gives the cut of a base backup its place among the incremental backups. */
export interface IncrementOrder {
  betweenIncrements<T extends ClusterMetadata>(cut: () => Promise<T>): Promise<T & { chain: ChainPlace }>;
}

type AnyParams = SnapshotParams & Partial<SnapshotBasis> & { readonly increments?: IncrementOrder };

const PLAIN_STEP = {
  topics: null,
  rolls: false,
  skipsOffline: true,
  suspects: [],
  acceptsLosses: false,
  fromMs: 0,
  untilMs: 0,
  unchanged: [],
};

/** Limits the steps that wait for the volume. */
const VOLUME_STEP_MS = 10 * 60_000;

export interface SnapshotsOptions extends Platform {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly clusterFiles: ClusterFileSource;
  readonly snapshotStore: SnapshotStore;
  /** This broker's part in the steps. */
  readonly participant: SnapshotParticipant;
  /** The connections for the steps. */
  readonly connections: Pick<InterBrokerConnections, "call">;
}

export class Snapshots {
  readonly store: SnapshotStore;
  readonly participant: SnapshotParticipant;
  /** One at a time: on the shared connections, a cut would wait for the hard links of another snapshot. */
  readonly #taking = new Mutex();
  readonly #cut: ClusterCut;

  constructor(private readonly options: SnapshotsOptions) {
    this.store = options.snapshotStore;
    this.participant = options.participant;
    this.#cut = new ClusterCut(options);
  }

  /**
   * Resolves when the snapshot is durable. Writes nothing, and resolves to null, if its digest would be `unlessDigest`.
   * @throws {KafkaError} also if a partition or shard stays unavailable @throws {DiskError}
   */
  take(params: SnapshotParams): Promise<Snapshot>;
  take(params: AnyParams & SnapshotBasis): Promise<BackupSnapshot | null>;
  take(params: AnyParams): Promise<BackupSnapshot | null> {
    return this.#taking.run(async () => {
      if (typeof params.name === "string") await this.#checkName(params.name);
      const attempt = (needsAll: boolean) => this.#attempt(params, needsAll);
      return await retryDuringFailover(this.options, () => attempt(true)).catch((error) => {
        // A backup waits for a failover, and then does without the partitions that are still not served.
        const isUnavailable = error instanceof KafkaError && error.code === ErrorCode.LEADER_NOT_AVAILABLE;
        return params.kind === "backup" && isUnavailable ? attempt(false) : Promise.reject(error);
      });
    });
  }

  /** Resolves when the leaders have tried to heal these partitions. The next snapshot shows whether they could. */
  heal(suspects: readonly Suspect[], acceptsLosses = false): Promise<void> {
    const { clock, random } = this.options;
    const id = snapshotIdOf(clock.wallMs(), random.uuid());
    const request = { ...PLAIN_STEP, id, step: "heal", suspects: [...suspects], acceptsLosses };
    return this.#taking.run(async () => {
      await Promise.allSettled(this.#cut.participantIds().map((nodeId) => this.#ask(nodeId, request)));
    });
  }

  /** Asks all brokers for the extents of a topic's partitions; null for one that is offline. @throws {KafkaError} */
  measure(
    { name, topicId, partitionCount }: Topic,
    step: "measure" | "sealed",
    ends: Ends,
  ): Promise<(Extent | null)[]> {
    const suspects = ends.flatMap((offset, partition) => offset === null ? [] : { topic: name, partition, offset });
    const ask = (nodeId: number) =>
      this.#ask(nodeId, { ...PLAIN_STEP, id: "", step, topics: [name], suspects }).catch((error) => {
        if (!error.message.includes(UNKNOWN_STEP)) throw error;
        const problem = `broker ${nodeId} runs an earlier release, which could not keep producers from ${name}`;
        throw new KafkaError(ErrorCode.INVALID_REQUEST, `${problem}: finish the upgrade, or delete the topic first`);
      });
    return retryDuringFailover(this.options, async () => {
      const cuts = (await settleAll(this.#cut.participantIds().map(ask))).flatMap(({ cuts }) => cuts);
      const byKey = Map.groupBy(cuts, ({ key }) => key);
      if (this.options.topics.getById(topicId) === undefined) {
        throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `topic ${name} was deleted meanwhile`);
      }
      return Array.from({ length: partitionCount }, (_, index) => {
        const found = byKey.get(`${topicId}/${index}`);
        if (found?.length !== 1) throw unavailable(`${name}/${index} is not being served`);
        return JSON.parse(found[0].version);
      });
    });
  }

  /** Returns the listed snapshot with this id or name. @throws {KafkaError} @throws {DiskError} */
  async find(wanted: string): Promise<Snapshot> {
    const found = (await this.store.list()).filter(isListed).findLast(({ id, name }) =>
      id === wanted || name === wanted
    );
    if (found === undefined) throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, `there is no snapshot ${wanted}`);
    return found;
  }

  async #checkName(name: string): Promise<void> {
    if (!/^\w[\w.-]{0,99}$/.test(name) || isSnapshotId(name)) {
      const rule = `a snapshot's name has up to 100 letters, digits, ".", "_" and "-", and does not look like an id`;
      throw new KafkaError(ErrorCode.INVALID_REQUEST, rule);
    }
    if ((await this.store.list()).some((one) => one.name === name)) {
      throw new KafkaError(ErrorCode.DUPLICATE_RESOURCE, `snapshot ${name} already exists`);
    }
  }

  async #attempt(params: AnyParams, needsAll: boolean): Promise<BackupSnapshot | null> {
    const { kind, topics: patterns, name = null, progress, unlessDigest, knownVersions, increments } = params;
    const { disk, clock, random } = this.options;
    // A schedule must continue when one of its topics is deleted.
    for (const pattern of kind === "scheduled" ? [] : patterns ?? []) {
      if (this.options.topics.get(pattern) || this.#selected([pattern]).length > 0) continue;
      throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `topic ${pattern} does not exist`);
    }
    const id = snapshotIdOf(clock.wallMs(), random.uuid());
    const nodeIds = this.#cut.participantIds();
    const isBackup = kind === "backup";
    const request = { ...PLAIN_STEP, id, topics: patterns && [...patterns], rolls: !isBackup, skipsOffline: isBackup };
    const everywhere = (step: Step) => settleAll(nodeIds.map((nodeId) => this.#ask(nodeId, { ...request, step })));
    progress?.("opening partitions");
    await everywhere("prepare");
    try {
      // Backups are frequent, so only their last attempt may make the clients of one broker wait for another broker.
      const cut = () => this.#capture(nodeIds, request, { mayHold: !isBackup || !needsAll });
      const { takenMs, released, topics, files, chain } = await increments?.betweenIncrements(cut) ??
        { ...await cut(), chain: undefined };
      const hasSchemas = await hasSchemaJournal(disk, this.options.dataFolder);
      const hash = createHash("sha256").update(
        exactJson([topics, versionsOf(topics, released, { needsAll, hasSchemas })]),
      );
      for (const { path, bytes } of files) hash.update(path).update(bytes);
      const digest = hash.digest("hex");
      if (digest === unlessDigest) return await everywhere("discard").then(() => null);

      progress?.("linking files");
      await this.store.begin(id);
      const versions = new Map(released.flatMap(({ cuts }) => cuts).map(({ key, version }) => [key, version]));
      const unchanged = released.map(({ cuts }) =>
        cuts.filter(({ key, version }) => knownVersions?.get(key) === version).map(({ key }) => key)
      );
      const saving = nodeIds.map((nodeId, at) =>
        this.#ask(nodeId, { ...request, step: "save", unchanged: unchanged[at] })
      );
      const bytes = (await settleAll(saving)).reduce((sum, { bytes }) => sum + bytes, 0);
      await writeClusterFiles(disk, this.store.folderOf(id), files);
      const heldMs = Math.ceil(Math.max(...released.map(({ heldMs }) => heldMs)));
      const snapshot = {
        id,
        name,
        kind,
        takenMs,
        isOfCluster: patterns === null,
        topics,
        nodeIds,
        bytes,
        heldMs,
        digest,
      };
      await this.store.commit(snapshot);
      if (kind === "scheduled") {
        for (const { offsets, ...named } of holesIn(snapshot, await this.store.partitionsOf(snapshot))) {
          this.options.logger.error("a snapshot lacks records", {
            snapshot: id,
            ...named,
            offsets: offsetsText(offsets),
          });
        }
      }
      return isBackup ? { ...snapshot, chain, versions, unchanged: unchanged.flat() } : snapshot;
    } catch (error) {
      await Promise.allSettled([everywhere("discard")]);
      await this.store.remove(id).catch(ignoreDiskError);
      throw error;
    }
  }

  /** Performs the steps `cut` and `release`. */
  async #capture(nodeIds: readonly number[], request: Omit<StepRequest, "step">, how: { readonly mayHold: boolean }) {
    const { clusterFiles } = this.options;
    const present = this.#selected(request.topics);
    const cut = (nodeId: number, window = {}) => this.#ask(nodeId, { ...request, ...window, step: "cut" });
    const { takenMs } = await this.#cut.take(nodeIds, cut, how);
    const released = await settleAll(nodeIds.map((nodeId) => this.#ask(nodeId, { ...request, step: "release" })));
    const topics = present.map(definitionOf).sort((a, b) => a.name < b.name ? -1 : 1);
    return { takenMs, released, topics, files: request.topics === null ? await readClusterFiles(clusterFiles) : [] };
  }

  #selected(patterns: readonly string[] | null): Topic[] {
    return [...this.options.topics.all()].filter(({ name }) => isSelected(patterns, name));
  }

  #ask(nodeId: number, request: StepRequest): Promise<StepReply> {
    const { clock, connections } = this.options;
    const limitMs = ["prepare", "save", "heal", "measure", "sealed"].includes(request.step)
      ? VOLUME_STEP_MS
      : undefined;
    const asking = nodeId === this.options.nodeId
      ? within(clock, VOLUME_STEP_MS, this.participant.step(request), null)
      : connections.call(nodeId, snapshotStepRequest, snapshotStepResponse, 0, request, limitMs);
    return this.#cut.replyOf(nodeId, asking);
  }
}

/**
 * Returns the version of each partition and shard.
 * @throws {KafkaError} if any was cut twice, or a shard was not cut; with `needsAll`, also if a partition was not
 */
function versionsOf(
  topics: readonly TopicDefinition[],
  replies: readonly StepReply[],
  { needsAll, hasSchemas }: { readonly needsAll: boolean; readonly hasSchemas: boolean },
): string[] {
  const cuts = replies.flatMap(({ cuts }) => cuts);
  const byKey = new Map(cuts.map(({ key, version }) => [key, version]));
  const kinds = (hasSchemas ? journalKinds : coordinatorKinds).map((kind) => ({ ...kind, topicId: kind.name }));
  const versions = [...topics, ...kinds].flatMap(({ name, topicId, partitionCount }) =>
    Array.from({ length: partitionCount }, (_, index) => {
      const version = byKey.get(`${topicId}/${index}`);
      const isNeeded = needsAll || kinds.some((kind) => kind.name === name);
      if (version === undefined && isNeeded) throw unavailable(`${name}/${index} is not being served`);
      return version ?? OFFLINE;
    })
  );
  if (cuts.length !== (needsAll ? versions.length : byKey.size)) {
    throw unavailable("partitions keep moving or changing");
  }
  return versions;
}
