/**
 * One broker's part in a snapshot. Every broker finishes a step before any begins the next:
 *
 * 1. `prepare`: open the partitions and the registry's journal, and apply the erasures that a backup has just downloaded.
 * 2. `cut`: capture all logs and journals at one moment, in memory.
 * 3. `release`: report what was cut, and confirm that the session has lasted until now.
 * 4. `save`: link the files, and write the images and journals. Or `discard`.
 *
 * Nothing after one broker's cut is seen before all have cut. So the cuts together are a state in which a power failure
 * could have left the cluster. For that, a broker holds its `CommitBarrier` during a window, which is planned with the
 * step `clock`. Without a window, the broker holds the barrier until the step `release`.
 *
 * Between two snapshots of a backup, `heal` has the leaders heal the damage that the upload has found.
 * `measure` and `sealed` tell where the partitions of a topic end, for `topic_replacement.ts`.
 */

import {
  isSelected,
  isSnapshotId,
  linkPrefix,
  type SavedPartition,
  SnapshotStore,
} from "../../../backup/snapshots/snapshot_store.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { settleAll } from "../../../base/async/settle_all.ts";
import type { Timer } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import type { DataFolders } from "../../../cluster/topics/data_folders.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import { snapshotStepRequest, snapshotStepResponse } from "../../../protocol/messages/snapshots.ts";
import { isControl, nextOffset } from "../../../protocol/records/batch.ts";
import type { ValueOf } from "../../../protocol/schema.ts";
import type { CommitBarrier } from "../../../storage/commit_barrier.ts";
import { LogCut } from "../../../storage/image/log_cut.ts";
import type { JournalCut } from "../../../storage/journal/journal.ts";
import type { PartitionLog } from "../../../storage/partition_log.ts";
import { folderOf } from "../../../volume/disk/atomic_replace.ts";
import { DiskError, isGone } from "../../../volume/disk/disk.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { RecordEraser } from "../../partitions/maintenance/record_eraser.ts";
import type { Partition } from "../../partitions/partition.ts";
import { type Partitions } from "../../partitions/partitions.ts";
import { cutInWindow, type JournalOwners, ownedJournals } from "./cluster_cut.ts";
import { refusalOfFailure, unavailable } from "./failures.ts";

export type Step = "clock" | "prepare" | "cut" | "release" | "save" | "discard" | "heal" | "measure" | "sealed";
export type StepRequest = ValueOf<typeof snapshotStepRequest>;
export type StepReply = ValueOf<typeof snapshotStepResponse>;

/** The end offsets of a topic, by partition; null for one that is offline. */
export type Ends = readonly (number | null)[];

/** The offsets of a partition. */
export interface Extent {
  readonly start: number;
  readonly end: number;
  /** Whether it has records beyond the end that was confirmed. */
  readonly isWritten: boolean;
}

/** Clients never wait longer than this for a broker that has died while it took a snapshot. */
const MAX_HOLD_MS = 1000;
/** How long cuts wait to be saved. They delay retention and handovers. */
const MAX_UNSAVED_MS = 5000;
const AT_ONCE = 8;

export const UNKNOWN_STEP = "unknown step or malformed id";
/** The version of a partition that a snapshot does without. */
export const OFFLINE = "offline";

interface Cuts {
  readonly logs: readonly { readonly partition: Partition; readonly topicId: string; readonly cut: LogCut }[];
  /** The cuts of the journals, by their paths in a data folder. */
  readonly journals: ReadonlyMap<string, JournalCut>;
  /** The keys of the partitions that cannot be opened, and that the snapshot does without. */
  readonly offline: readonly string[];
  readonly heldAtMs: number;
  readonly heldUntilMs: number;
  release(): void;
  expiry: Timer;
}

/** Replaces a partition's damaged segments from the backup. */
export interface PartitionHealer {
  heal(partition: Partition): Promise<void>;
  acceptLosses(partition: Partition): Promise<void>;
}

export interface SnapshotParticipantOptions extends Platform {
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly session: Session;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly coordinators: JournalOwners;
  readonly barrier: CommitBarrier;
  readonly snapshotStore: SnapshotStore;
  readonly healer?: PartitionHealer;
  readonly eraser: Pick<RecordEraser, "catchUp">;
}

export class SnapshotParticipant {
  readonly #cuts = new Map<string, Cuts>();

  constructor(private readonly options: SnapshotParticipantOptions) {}

  async step(request: StepRequest): Promise<StepReply> {
    const reply = { errorCode: ErrorCode.NONE, errorMessage: null, monotonicMs: 0, cuts: [], heldMs: 0, bytes: 0 };
    try {
      return { ...reply, ...await this.#run(request) };
    } catch (error) {
      const { errorCode, message } = refusalOfFailure(error);
      return { ...reply, errorCode, errorMessage: message };
    }
  }

  async #run(request: StepRequest): Promise<Partial<StepReply> | void> {
    const { id, step } = request;
    if (step === "clock") return { monotonicMs: this.options.clock.monotonicMs() };
    if (step === "measure" || step === "sealed") return { cuts: await this.#measure(request) };
    switch (isSnapshotId(id) && step as Step) {
      case "prepare":
        await this.options.eraser.catchUp();
        await this.options.coordinators.schemaShards.ofShard(0).open({ creates: false });
        return void await mapLimited(this.#selected(request), AT_ONCE, async (partition) => {
          await partition.opened();
          if (request.skipsOffline || !partition.failedToOpen) return;
          throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `${partition.topic}/${partition.index} is offline`);
        });
      case "cut":
        return await cutInWindow(this.options.barrier, request, () => this.#cut(request));
      case "release":
        return await this.#release(id);
      case "save":
        return { bytes: await this.#save(request).finally(() => this.#discard(id)) };
      case "discard":
        return this.#discard(id);
      case "heal":
        return await this.#heal(request);
      default:
        throw new KafkaError(
          ErrorCode.INVALID_REQUEST,
          `${UNKNOWN_STEP}, or an upgrade of the brokers is not finished`,
        );
    }
  }

  /** Returns the {@link Extent} of each partition that this broker leads, or null, as JSON. */
  async #measure(request: StepRequest): Promise<StepReply["cuts"]> {
    const { topics, session } = this.options;
    const [name] = request.topics!;
    await topics.reload(name);
    if (request.step === "sealed" && topics.get(name)?.isSealed !== true) {
      throw unavailable(`${name} is not sealed yet`);
    }
    const ends = new Map(request.suspects.map(({ partition, offset }) => [partition, offset]));
    const cuts = await mapLimited(this.#selected(request), AT_ONCE, async (partition) => {
      await partition.opened();
      const key = `${partition.topicId}/${partition.index}`;
      const log = partition.isHung || partition.isLeaving || partition.mayBeBehind ? null : partition.openLog;
      if (log === null) return partition.isHung || partition.failure !== null ? [{ key, version: "null" }] : [];
      // A stalled log acknowledges nothing more.
      const end = log.stalled ? log.highWatermark : log.logEndOffset;
      const isWritten = await hasRecords(log, ends.get(partition.index) ?? end, end);
      return [{ key, version: JSON.stringify({ start: log.logStartOffset, end, isWritten }) }];
    });
    // Without a session, a successor may have acknowledged more.
    if (!await session.verify()) throw unavailable("its session has ended");
    return cuts.flat();
  }

  async #heal({ suspects, acceptsLosses }: StepRequest): Promise<void> {
    const { partitions, healer } = this.options;
    for (const [partition, some] of Map.groupBy(suspects, (one) => partitions.get(one.topic, one.partition))) {
      for (const { offset } of some) if (offset >= 0) partition?.openLog?.suspect(offset);
      if (partition) await (acceptsLosses ? healer?.acceptLosses(partition) : healer?.heal(partition));
    }
  }

  #selected({ topics }: StepRequest): Partition[] {
    const { partitions } = this.options;
    return partitions.topics().filter((name) => isSelected(topics, name)).flatMap((
      name,
    ) => [...partitions.ofTopic(name)]);
  }

  #cut(request: StepRequest): void {
    const { clock, topics, coordinators, barrier } = this.options;
    this.#discard(request.id);
    const heldAtMs = clock.monotonicMs();
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    const hasWindow = request.fromMs > 0;
    if (!hasWindow) barrier.hold(released);
    const logs = this.#selected(request).flatMap((partition) => {
      const topicId = partition.topicId ?? topics.get(partition.topic)?.topicId;
      const isServed = topicId !== undefined && partition.servingLog !== null;
      return isServed ? { partition, topicId, cut: partition.openLog!.cut(request) } : [];
    });
    const offline = this.#selected(request)
      .filter((one) => request.skipsOffline && (one.failedToOpen || one.isHung))
      .map(({ topicId, index }) => `${topicId}/${index}`);
    const journals = new Map(
      Array.from(ownedJournals(coordinators), ([path, journal]) => [path, journal.cut()]),
    );
    const heldUntilMs = hasWindow ? Math.max(request.untilMs, clock.monotonicMs()) : Infinity;
    const expiry = clock.schedule(hasWindow ? MAX_UNSAVED_MS : MAX_HOLD_MS, () => this.#discard(request.id));
    this.#cuts.set(request.id, { logs, journals, offline, heldAtMs, heldUntilMs, release, expiry });
  }

  async #release(id: string): Promise<Partial<StepReply>> {
    const { clock, session } = this.options;
    const cuts = this.#claim(id);
    cuts.release();
    const heldMs = Math.min(clock.monotonicMs(), cuts.heldUntilMs) - cuts.heldAtMs;
    cuts.expiry = clock.schedule(MAX_UNSAVED_MS, () => this.#discard(id));
    // Without a session, a successor may have acknowledged what the cuts lack.
    if (!await session.verify()) throw unavailable("its session has ended");
    return {
      heldMs,
      cuts: [
        ...cuts.logs.map(({ topicId, partition, cut }) => ({
          key: `${topicId}/${partition.index}`,
          version: cut.version,
        })),
        ...cuts.offline.map((key) => ({ key, version: OFFLINE })),
        ...Array.from(cuts.journals, ([key, { version }]) => ({ key, version })),
      ],
    };
  }

  /** Resolves to the bytes of the segments. */
  async #save({ id, skipsOffline, unchanged }: StepRequest): Promise<number> {
    const { disk, nodeId, folders, snapshotStore } = this.options;
    const { logs, journals } = this.#claim(id);
    const skipped = new Set(unchanged);
    const changed = logs.filter(({ topicId, partition }) => !skipped.has(`${topicId}/${partition.index}`));
    const located = await Array.fromAsync(
      changed,
      async (log) => ({ ...log, directory: await log.partition.located() }),
    );
    const saved: SavedPartition[] = [];
    // A cached lookup may say that no snapshot exists yet.
    await disk.refresh(this.options.dataFolder);
    for (const [dataFolder, some] of Map.groupBy(located, ({ directory }) => folderOf(folderOf(directory)))) {
      const folder = await folders.idOf(dataFolder);
      const links = await snapshotStore.makeLinksFolder(id, nodeId, dataFolder);
      await mapLimited(some, AT_ONCE, async ({ partition, partition: { topic, index }, topicId, directory, cut }) => {
        using _ = cut;
        const prefix = linkPrefix(links, { topicId, index });
        const saving = cut.image((name) => disk.link(`${directory}/${name}`, prefix + name)).then(
          (image) => void saved.push({ topicId, index, folder, image }),
          (error) => {
            // The next attempt finds a partition that has only moved or been healed.
            const hasMoved = partition.state === "closed" ||
              partition.openLog?.refusal === ErrorCode.NOT_LEADER_OR_FOLLOWER;
            if (hasMoved || (partition.openLog?.stalled !== null && !skipsOffline)) {
              throw unavailable(`${topic}/${index} was closed`);
            }
            const lacksLinks = error instanceof DiskError && error.operation === "link" && !isGone(error);
            if (lacksLinks) error.message += "; snapshots need hard links";
            if (lacksLinks || !skipsOffline || !(error instanceof DiskError)) throw error;
          },
        );
        if (!await partition.unlessHung(saving) && !skipsOffline) throw unavailable(`${topic}/${index} is hung`);
      });
      await disk.syncFolder(links);
    }
    await settleAll([
      snapshotStore.savePart(id, nodeId, saved),
      ...Array.from(journals, ([path, cut]) => cut.save(disk, `${snapshotStore.folderOf(id)}/${path}`)),
    ]);
    return saved.flatMap(({ image }) => image.segments).reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Returns the cuts, which no longer expire. */
  #claim(id: string): Cuts {
    const cuts = this.#cuts.get(id);
    if (cuts === undefined) throw unavailable("it has waited too long for the other brokers");
    cuts.expiry.cancel();
    return cuts;
  }

  #discard(id: string): void {
    const cuts = this.#cuts.get(id);
    this.#cuts.delete(id);
    cuts?.expiry.cancel();
    cuts?.release();
    for (const { cut } of cuts?.logs ?? []) cut[Symbol.dispose]();
  }
}

/** Returns whether there is more than the markers of transactions between two offsets. */
async function hasRecords(log: PartitionLog, offset: number, endOffset: number): Promise<boolean> {
  if (offset < endOffset) await log.flush();
  while (offset < endOffset) {
    const read = await log.read({ offset, maxBytes: 1, minOneBatch: true, limit: "highWatermark" });
    if (read.kind !== "batches" || read.bytes.length === 0 || !isControl(read.bytes)) return true;
    offset = nextOffset(read.bytes);
  }
  return false;
}
