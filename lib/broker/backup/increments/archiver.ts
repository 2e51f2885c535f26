/**
 * Adds incremental backups to the chain, by leading all brokers through the steps of `increment_participant.ts`. An
 * incremental backup has these durable steps:
 *
 * 1. Note its ID on the volume, and upload its large parts. A crash leaves garbage, which expires with the incremental
 *    backups.
 * 2. Write the incremental backup, unless its number is taken. Only now do the brokers forget their changes.
 *
 * The object store is the only record of where the chain ends. A new archiver reads that end, and so does one that is
 * in doubt.
 */

import { type BackupState, repositoryUrl } from "../../../backup/backup_state.ts";
import type { BackupChain } from "../../../backup/base_backups.ts";
import { attemptsFile, isAmongAttempts, isOwnIncrement } from "../../../backup/increments/attempts.ts";
import { advance, type ChainEnd } from "../../../backup/increments/chain_end.ts";
import { EntryKind, type Increment, incrementKey } from "../../../backup/increments/increment.ts";
import { backupFolder } from "../../../backup/paths.ts";
import { OBJECT_BYTES, PACK_BYTES } from "../../../backup/repository/object_writer.ts";
import { backupKey, type ChainPlace } from "../../../backup/repository/repository.ts";
import type { Stores } from "../../../backup/store_work.ts";
import { Mutex } from "../../../base/async/mutex.ts";
import { settleAll } from "../../../base/async/settle_all.ts";
import { stopOnFailure } from "../../../base/lifecycle.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../../network/client/broker_connections.ts";
import { incrementStepRequest, incrementStepResponse } from "../../../protocol/messages/snapshots.ts";
import { isLost } from "../../../storage/remote/object_store.ts";
import { Fence, FencedError } from "../../../volume/fence.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import { ClusterCut } from "../snapshots/cluster_cut.ts";
import { unavailable } from "../snapshots/failures.ts";
import type { ClusterMetadata, IncrementOrder } from "../snapshots/snapshots.ts";
import { IncrementParticipant, type IncrementReply, type IncrementRequest } from "./increment_participant.ts";
import { awaitsBackup, gapsIn, type IncrementPlan, planIncrement } from "./increment_plan.ts";
import { type MetadataChange, MetadataChanges, noteBackup } from "./metadata_changes.ts";
import { PartWriter } from "./part_writer.ts";

/**
 * A new base backup is due when the incremental backups since the last one exceed this size, because a restore or
 * promotion has to replay them all.
 */
const MAX_REPLAYED_BYTES = 512 << 20;
const MAX_NOTED_WRITERS = 64;
/** Limits the steps that wait for the volume or the object store. */
const LONG_STEP_MS = 10 * 60_000;

export interface ArchiverOptions extends Platform {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly cluster: Cluster;
  readonly stores: Stores;
  readonly metadata: MetadataChanges;
  /** Connections on which no other request waits. */
  readonly connections: Pick<InterBrokerConnections, "call">;
  readonly participant: IncrementParticipant;
  /** The state of the base backups, once it is loaded. */
  state(): BackupState;
  isBackupLeader(): boolean;
  /** Whether a topic has the segments of another, and is in no base backup yet. */
  isCopy(topicId: string): boolean;
}

/** The chain that is being continued. */
interface OpenChain {
  readonly url: string;
  readonly end: ChainEnd;
  readonly fence: Fence;
  /** See `Attempts`. */
  nextIds: string[];
  /** Whether each broker has reported all its partitions since `end` was read. */
  hasSeenAll: boolean;
}

/** Methods run one at a time, and throw `KafkaError` or `DiskError`. */
export class Archiver implements BackupChain, IncrementOrder {
  /** When the object store was last up to date, in wall-clock ms. */
  currentMs = -Infinity;
  /** The number of the last incremental backup that is known to have reached the object store. */
  lastNumber = 0;
  readonly counts = { increments: 0, uploadedBytes: 0 };
  readonly #running = new Mutex();
  readonly #cut: ClusterCut;
  readonly #writerId: string;
  #attemptCount = 0;
  #chain: OpenChain | null = null;
  /** The ID of a base backup whose chain cannot be continued. */
  #brokenId: string | null = null;
  /** The number of the last incremental backup with a deletion. */
  #lastDeletion = 0;

  constructor(private readonly options: ArchiverOptions) {
    this.#cut = new ClusterCut(options);
    this.#writerId = options.random.uuid();
  }

  get firstBackupId(): string | undefined {
    return this.#chain?.end.backupId;
  }

  get topicIds(): string[] | undefined {
    return this.#chain?.end.topics.keys().toArray();
  }

  get gaps(): Increment["gaps"] {
    return this.#chain?.end.gaps ?? {};
  }

  /** Whether the next base backup should not wait for its time. */
  get isBackupUrgent(): boolean {
    return this.#brokenId === this.options.state().backups.at(-1)?.id || Object.values(this.gaps).some(awaitsBackup) ||
      (this.#chain?.end.bytes ?? 0) > MAX_REPLAYED_BYTES;
  }

  /**
   * Whether a base backup is needed even if the cluster looks unchanged. A topic that was created and deleted since the
   * last base backup has records in incremental backups, and those expire only after a later base backup.
   */
  get needsBackup(): boolean {
    return this.isBackupUrgent || this.#lastDeletion > (this.options.state().backups.at(-1)?.after ?? 0);
  }

  /**
   * Resolves when the object store has all that was acknowledged before the call, except for the {@link gaps}.
   * @param isForced whether to write an incremental backup even if nothing has changed
   * @returns the last incremental backup, its gaps, and the attempt for which all brokers were frozen at the cut, or 0
   */
  archive({ isForced = false } = {}): Promise<Pick<Increment, "number" | "gaps"> & { frozenFor: number }> {
    return this.#running.run(async () => {
      const chain = await this.#open();
      try {
        const frozenFor = await this.#extend(chain, isForced);
        return { number: chain.end.number, gaps: chain.end.gaps, frozenFor };
      } catch (error) {
        if (error instanceof FencedError) await this.#close();
        throw error;
      }
    });
  }

  /** Raises {@link lastNumber} to what a former controller has reported, unless the chain is open. @throws {StoreError} */
  async readHeartbeat(): Promise<void> {
    if (this.#chain !== null) return;
    const { url, timeline, backups } = this.options.state();
    const last = await this.options.stores.switchObject(url!, timeline, "heartbeat");
    if (last && last.backupId === backups.at(-1)?.id) this.lastNumber = Math.max(this.lastNumber, last.increment);
  }

  /** Forgets the end of the chain, which another broker may move from now on. */
  close(): Promise<void> {
    return this.#running.run(() => this.#close());
  }

  async backedUp({ keepsOlder }: { readonly keepsOlder: boolean }): Promise<void> {
    if (this.#chain === null) return;
    // This incremental backup proves that the former base backup and the chain have all that the new base backup has.
    const hasCaughtUp = await this.archive({ isForced: true }).then(
      ({ gaps }) => Object.keys(gaps).length === 0,
      () => false,
    );
    if (keepsOlder || !hasCaughtUp) await this.close();
    // The last incremental backup still names the gaps that the base backup has closed.
    if (!hasCaughtUp) await this.archive().catch(() => {});
  }

  betweenIncrements<T extends ClusterMetadata>(cut: () => Promise<T>): Promise<T & { chain: ChainPlace }> {
    return this.#running.run(async () => {
      const chain = await this.#place();
      const result = await cut();
      if (this.#chain !== null) {
        noteBackup(this.#chain.end, result);
        this.#chain.end.bytes = 0;
      }
      return { ...result, chain };
    });
  }

  async #place(): Promise<ChainPlace> {
    const { stores, config } = this.options;
    const state = this.options.state();
    const url = repositoryUrl(config, state)!;
    if (this.#chain?.url !== url) await this.#close();
    if (state.url !== url) this.lastNumber = 0;
    const origin = state.name;
    if (this.#chain !== null) return { origin, after: this.#chain.end.number, earlierIds: this.#chain.nextIds };
    if (state.url === url) await this.readHeartbeat();
    const branch = state.takeover?.lineage.at(-1);
    const known = Math.max(state.backups.at(-1)?.after ?? 0, branch?.increment ?? 0, this.lastNumber);
    const after = (await stores.lastIncrement(url, state.timeline, known))?.number ?? known;
    return { origin, after, earlierIds: await this.#attemptsAfter(after) };
  }

  async #attemptsAfter(number: number): Promise<string[]> {
    const { value } = await attemptsFile(this.options.disk, this.options.dataFolder).read();
    return value?.number === number ? value.nextIds : [];
  }

  async #open(): Promise<OpenChain> {
    const { disk, dataFolder, config } = this.options;
    const state = this.options.state();
    const url = repositoryUrl(config, state)!;
    if (this.#chain?.url === url) return this.#chain;
    await this.#close();
    const id = state.backups.at(-1)?.id;
    if (url !== state.url || id === undefined || id === this.#brokenId) {
      throw unavailable("a base backup is needed first");
    }
    const fence = await Fence.acquire(disk, backupFolder(dataFolder), {
      role: "increments",
      epoch: 0,
      verify: this.options.isBackupLeader,
    });
    return await stopOnFailure({ stop: () => fence.release() }, async () => {
      const end = await this.#readEnd(url, id);
      if (end === undefined) {
        this.#brokenId = id;
        throw unavailable("a base backup is needed first");
      }
      this.currentMs = Math.max(this.currentMs, end.takenMs);
      this.lastNumber = end.number;
      return this.#chain = { url, end, fence, nextIds: await this.#attemptsAfter(end.number), hasSeenAll: false };
    });
  }

  /** Resolves to undefined if the chain of that base backup cannot be continued. */
  async #readEnd(url: string, id: string): Promise<ChainEnd | undefined> {
    const { disk, dataFolder, stores, logger } = this.options;
    try {
      const backup = await stores.backup(url, backupKey(id));
      const { name, timeline, takeover } = this.options.state();
      if (backup.chain?.origin !== name) return undefined;
      const end = await stores.chainEnd(backup, takeover?.lineage ?? []);
      await this.readHeartbeat();
      // The object store has lost the last incremental backups, of which a standby may have copies.
      if (end.number < this.lastNumber) return undefined;
      const isInherited = end.id === null || end.timeline < timeline;
      return isInherited || await isOwnIncrement({ disk, dataFolder }, end) ? end : undefined;
    } catch (error) {
      if (!isLost(error)) throw error;
      logger.error("incremental backups need a new base backup", { problem: error.message });
    }
  }

  async #close(): Promise<void> {
    const fence = this.#chain?.fence;
    this.#chain = null;
    await fence?.release();
  }

  /** Resolves to the attempt for which all brokers were frozen at the cut, or to 0. */
  async #extend(chain: OpenChain, isForced: boolean): Promise<number> {
    const { end } = chain;
    const latestBackupId = this.options.state().backups.at(-1)?.id;
    const id = `${this.#writerId}.${++this.#attemptCount}`;
    const nodeIds = this.#cut.participantIds();
    const knownJournals = Array.from(end.journals, ([path, version]) => ({ path, version }));
    const request = { step: "cut", id, takesAll: !chain.hasSeenAll, knownJournals };
    let comparing!: Promise<MetadataChange>;
    const onCut = () => {
      comparing = this.options.metadata.since(end);
      comparing.catch(() => {});
    };
    const capture = (nodeId: number, window = {}) => this.#ask(nodeId, { ...request, ...window }, onCut);
    const { takenMs, replies: cuts } = await this.#cut.take(nodeIds, capture);
    const metadata = await comparing;
    const plan = planIncrement(end, cuts, metadata, { retriesGaps: !chain.hasSeenAll, isCopy: this.options.isCopy });
    if (!plan.isEmpty || isForced) await this.#write(chain, { id, takenMs, latestBackupId, nodeIds, plan, metadata });
    const leftOut = Object.keys(end.gaps);
    chain.hasSeenAll = true;
    if (leftOut.length === 0) this.currentMs = takenMs;
    // A broker that misses this step only reports the same partitions again.
    await Promise.allSettled(nodeIds.map((nodeId) => this.#ask(nodeId, { step: "confirm", id, leftOut })));
    return cuts.every(({ frozenFor }) => frozenFor === cuts[0].frozenFor) ? cuts[0].frozenFor : 0;
  }

  async #write(
    chain: OpenChain,
    { id, takenMs, latestBackupId, nodeIds, plan, metadata }: Pick<Increment, "id" | "takenMs" | "latestBackupId"> & {
      nodeIds: readonly number[];
      plan: IncrementPlan;
      metadata: MetadataChange;
    },
  ): Promise<void> {
    const { disk, dataFolder, stores } = this.options;
    const { url, end, end: { origin, backupId } } = chain;
    const { timeline } = this.options.state();
    const number = end.number + 1;
    const key = incrementKey({ timeline, number });
    const maxInlineBytes = Math.floor(OBJECT_BYTES / nodeIds.length);
    const request = { step: "save", id, repository: url, key, maxInlineBytes };
    const ofOthers = chain.nextIds.filter((earlier) => !isAmongAttempts(earlier, [id]));
    const nextIds = chain.nextIds = [...ofOthers, id].slice(-MAX_NOTED_WRITERS);
    const [saved, files] = await settleAll([
      settleAll(nodeIds.map((nodeId, at) => this.#ask(nodeId, { ...request, ...plan.orders[at] }))),
      this.#saveFiles(url, key, metadata),
      attemptsFile(disk, dataFolder).write(chain.fence, { origin, number: end.number, id: end.id, nextIds }),
    ]);
    const { changes, changes: { logs } } = plan;
    for (const { index, startOffset } of saved.flatMap(({ laterStarts }) => laterStarts)) {
      logs[index] = { ...logs[index], startOffset };
    }
    const { topics, deletedIds } = metadata;
    const gaps = { ...plan.gaps, ...gapsIn(saved) };
    const parts = [...saved, files].flatMap(({ parts }) => parts);
    const increment = {
      origin,
      timeline,
      number,
      id,
      previousId: end.id,
      backupId,
      latestBackupId,
      takenMs,
      topics,
      deletedIds,
      gaps,
      parts,
    };
    const bytes = await stores.append(url, increment, changes, [...saved, files].map(({ inline }) => inline));
    if (bytes === null) {
      await this.#close();
      throw unavailable(`${url}/${key} has been written already`);
    }
    advance(end, increment, changes);
    this.lastNumber = number;
    end.bytes += bytes;
    chain.nextIds = [];
    if (deletedIds.length > 0) this.#lastDeletion = number;
    this.counts.increments++;
    this.counts.uploadedBytes += parts.reduce((sum, { length }) => sum + length, bytes);
  }

  async #saveFiles(url: string, key: string, { files }: MetadataChange) {
    const { stores, random } = this.options;
    const writer = new PartWriter({ stores, random, url: () => url, key });
    for (const [index, { bytes }] of files.entries()) {
      for (let at = 0; at < bytes.length; at += PACK_BYTES) {
        await writer.add(EntryKind.file, index, bytes.subarray(at, at + PACK_BYTES));
      }
    }
    return await writer.finish(PACK_BYTES);
  }

  #ask(nodeId: number, request: IncrementRequest, onCut?: () => void): Promise<IncrementReply> {
    const { participant, connections } = this.options;
    const limitMs = ["cut", "save"].includes(request.step) ? LONG_STEP_MS : undefined;
    const asking = nodeId === this.options.nodeId
      ? participant.step(request, onCut)
      : connections.call(nodeId, incrementStepRequest, incrementStepResponse, 0, request, limitMs);
    return this.#cut.replyOf(nodeId, asking);
  }
}
