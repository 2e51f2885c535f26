/**
 * One broker's part in an incremental backup:
 *
 * 1. `cut`: note what is visible, at one moment, in the journals and in the partitions that have changed.
 * 2. `save`: read what the object store lacks of that, mostly from memory.
 * 3. `confirm`: the object store has the cut.
 *
 * No step holds anything for the next, so clients never wait for another broker or for the object store.
 */

import { Buffer } from "node:buffer";
import { isRepositoryName, repositoryUrl } from "../../../backup/backup_state.ts";
import { EntryKind, logKey, type LogPosition } from "../../../backup/increments/increment.ts";
import type { Gap } from "../../../backup/repository/layout.ts";
import type { Stores } from "../../../backup/store_work.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { type Random, yieldToEventLoop } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { errorText } from "../../../base/observability/logger.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import { SCHEMA_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { bufferSizes } from "../../../config/memory_plan.ts";
import {
  EMPTY_INCREMENT_REPLY,
  incrementStepRequest,
  incrementStepResponse,
} from "../../../protocol/messages/snapshots.ts";
import { baseOffset, nextOffset, sizeInBytes } from "../../../protocol/records/batch.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { JournalChanges } from "../../../storage/journal/journal.ts";
import { batchesOf } from "../../../storage/journal/journal_files.ts";
import type { StoredShare } from "../../../storage/log/share_store.ts";
import { PartitionLog } from "../../../storage/partition_log.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import type { Partition } from "../../partitions/partition.ts";
import { PartitionChanges } from "../../partitions/partition_changes.ts";
import { SchemaShard } from "../../shards/schema_shard.ts";
import { cutInWindow, type JournalOwners, ownedJournals } from "../snapshots/cluster_cut.ts";
import { unavailable } from "../snapshots/failures.ts";
import { PartWriter } from "./part_writer.ts";

export type IncrementRequest = InputOf<typeof incrementStepRequest>;
export type IncrementReply = ValueOf<typeof incrementStepResponse>;
type WantedLog = NonNullable<IncrementRequest["logs"]>[number];

const READ_BYTES = 1 << 20;
const AT_ONCE = 8;
/** Clients get a turn after so many partitions, and after each read of a long log. */
const LOGS_PER_TURN = 64;
/**
 * A partition that starts with more data than this, as after an import, is left to the next base backup. Its upload
 * would hold up the changes of all other partitions.
 */
const MAX_INHERITED_BYTES = 16 << 20;

export interface IncrementParticipantOptions {
  readonly random: Random;
  readonly config: BrokerConfig;
  readonly session: Session;
  readonly coordinators: JournalOwners;
  readonly changes: PartitionChanges<Partition>;
  readonly stores: Stores;
}

interface VisibleLog extends LogPosition {
  readonly partition: Partition;
  readonly log: PartitionLog;
  readonly segmentChanges: number;
  /** Resolves to null if the state cannot be read. */
  readonly shares: Promise<Iterable<StoredShare> | null> | null;
}

interface Cut {
  readonly id: string | undefined;
  readonly checksum: number;
  readonly frozenFor: number;
  /** By `logKey`. */
  readonly logs: Map<string, VisibleLog>;
  /** Also those that were hung. */
  readonly unopened: readonly Partition[];
  readonly journals: ReadonlyMap<string, JournalChanges>;
}

export class IncrementParticipant {
  #cut: Cut | null = null;
  /** The registry's shard, once that has looked for its journal. */
  #openedSchemas: SchemaShard | undefined;

  constructor(private readonly options: IncrementParticipantOptions) {}

  /** @param onCut called at the moment of the cut */
  async step(request: IncrementRequest, onCut?: () => void): Promise<IncrementReply> {
    try {
      return { ...EMPTY_INCREMENT_REPLY, ...await this.#run(request, onCut) };
    } catch (error) {
      const errorCode = error instanceof KafkaError ? error.code : ErrorCode.KAFKA_STORAGE_ERROR;
      return { ...EMPTY_INCREMENT_REPLY, errorCode, errorMessage: errorText(error, { forPeople: true }) };
    }
  }

  async #run(request: IncrementRequest, onCut?: () => void): Promise<Partial<IncrementReply> | void> {
    const { changes } = this.options;
    switch (request.step) {
      case "cut":
        return await this.#report(await cutInWindow(changes.barrier, request, () => this.#capture(request, onCut)));
      case "save":
        return await this.#save(this.#find(request), request);
      case "confirm": {
        this.#find(request);
        this.#cut = null;
        const leftOut = new Set(request.leftOut);
        return changes.confirm(({ topicId, index }) => leftOut.size > 0 && leftOut.has(logKey(topicId, index)));
      }
      default:
        throw new KafkaError(ErrorCode.INVALID_REQUEST, "unknown step");
    }
  }

  #find({ id }: IncrementRequest): Cut {
    if (this.#cut === null || this.#cut.id !== id) throw unavailable("it has begun another incremental backup");
    return this.#cut;
  }

  #capture({ id, takesAll = false, knownJournals = [] }: IncrementRequest, onCut?: () => void): Cut {
    const { changes, coordinators } = this.options;
    onCut?.();
    const logs = new Map<string, VisibleLog>();
    const unopened: Partition[] = [];
    for (const partition of changes.cut({ takesAll })) {
      const { openLog: log, topicId, index } = partition;
      if (log === null || partition.isHung) unopened.push(partition);
      if (log !== null) logs.set(logKey(topicId, index), visibleLog(partition, log));
    }
    const journals = new Map<string, JournalChanges>();
    if (this.#openedSchemas !== undefined && this.#openedSchemas === coordinators.schemaShards.owned.get(0)) {
      journals.set(`${SCHEMA_SHARDS}/0`, { version: "", isWhole: false, records: [] });
    }
    for (const [path, journal] of ownedJournals(coordinators)) {
      journals.set(path, journal.changesSince(knownJournals.find((one) => one.path === path)?.version ?? ""));
    }
    return this.#cut = {
      id,
      checksum: changes.checksum,
      frozenFor: changes.barrier.frozenFor,
      logs,
      unopened,
      journals,
    };
  }

  /** A log that was not open at the cut ends where its takeover finds the end. */
  async #report({ checksum, frozenFor, logs, unopened, journals }: Cut): Promise<Partial<IncrementReply>> {
    const { session, coordinators } = this.options;
    // Without a session, a successor may have acknowledged what the cut lacks.
    if (!await session.verify()) throw unavailable("its session has ended");
    const schemas = coordinators.schemaShards.owned.get(0);
    if (schemas !== this.#openedSchemas) await schemas?.open({ creates: false });
    this.#openedSchemas = schemas;
    const gaps: IncrementReply["gaps"] = [];
    await mapLimited(unopened, AT_ONCE, async (partition) => {
      if (!partition.failedToOpen) await partition.opened();
      const { openLog: log, topicId, index } = partition;
      const key = logKey(topicId, index);
      if (partition.failedToOpen || partition.isHung) return void gaps.push({ key, cause: "offline" });
      if (logs.has(key)) return;
      if (log === null) throw unavailable(`${partition.topic}/${index} is moving`);
      const { logStartOffset: startOffset, logEndOffset: endOffset } = log.report;
      logs.set(key, { ...visibleLog(partition, log), startOffset, endOffset, segmentChanges: 0 });
    });
    return {
      checksum,
      frozenFor,
      gaps,
      logs: Array.from(
        logs,
        ([key, { startOffset, endOffset, epoch, sharesVersion }]) => ({
          key,
          startOffset,
          endOffset,
          epoch,
          sharesVersion,
        }),
      ),
      journals: Array.from(journals, ([path, { version, isWhole }]) => ({ path, version, isWhole })),
    };
  }

  async #save(cut: Cut, request: IncrementRequest): Promise<Partial<IncrementReply>> {
    const { config, stores, random } = this.options;
    const { repository = "", key = "", maxInlineBytes = 0, logs = [], journals = [] } = request;
    const name = repository.slice(repository.lastIndexOf("/") + 1);
    if (!isRepositoryName(name) || !/^increments\/[\d-]+$/.test(key)) throw new KafkaError(ErrorCode.INVALID_REQUEST);
    const url = () => {
      if (repositoryUrl(config, { name }) === repository) return repository;
      throw new KafkaError(ErrorCode.INVALID_CONFIG, "its backup.url differs from the controller's");
    };
    const writer = new PartWriter({ stores, random, url, key, partsAtOnce: bufferSizes(config).partsAtOnce });
    const notes: Pick<IncrementReply, "gaps" | "laterStarts"> = { gaps: [], laterStarts: [] };
    for (let at = 0; at < logs.length; at += LOGS_PER_TURN) {
      if (at > 0) await yieldToEventLoop();
      await mapLimited(logs.slice(at, at + LOGS_PER_TURN), AT_ONCE, async (wanted) => {
        const visible = cut.logs.get(wanted.key)!;
        const outcome = await saveLog(writer, visible, wanted);
        if (typeof outcome === "string") notes.gaps.push({ key: wanted.key, cause: outcome });
        else if (outcome > visible.startOffset) notes.laterStarts.push({ index: wanted.index, startOffset: outcome });
      });
    }
    for (const { path, index } of journals) {
      for (const batch of batchesOf(cut.journals.get(path)!.records, 0)) {
        await writer.add(EntryKind.journal, index, batch);
        await yieldToEventLoop();
      }
    }
    return { ...notes, ...await writer.finish(maxInlineBytes) };
  }
}

function visibleLog(partition: Partition, log: PartitionLog): VisibleLog {
  const { leaderEpoch: epoch, logStartOffset: startOffset, highWatermark: endOffset, segmentChanges, shares } = log;
  return {
    partition,
    log,
    epoch,
    startOffset,
    endOffset,
    segmentChanges,
    sharesVersion: shares.isUsed ? `${epoch} ${shares.version}` : "",
    shares: shares.isUsed ? shares.snapshot().catch(() => null) : null,
  };
}

/**
 * Resolves to the log start offset, which retention may have raised meanwhile, or to why the log stays as it was.
 * @throws {KafkaError} if another cut is needed @throws {StoreError}
 */
async function saveLog(writer: PartWriter, visible: VisibleLog, wanted: WantedLog): Promise<number | Gap["cause"]> {
  const { partition, log, endOffset } = visible;
  const { index, fromOffset } = wanted;
  let { startOffset } = visible;
  if (hasLostUploaded(visible, wanted)) return "unhealed";
  if (fromOffset === 0 && !await partition.unlessHung(log.loadSegments().catch(ignoreDiskError))) return "offline";
  if (fromOffset === 0 && log.sizeBytes + log.remoteBytes - partition.appendedBytes > MAX_INHERITED_BYTES) {
    return "uploading";
  }
  const begun = log.history.filter(([, firstOffset]) => firstOffset >= fromOffset && firstOffset < endOffset);
  if (begun.length > 0) await writer.add(EntryKind.history, index, Buffer.from(JSON.stringify(begun)));
  for (let offset = Math.max(fromOffset, startOffset); offset < endOffset;) {
    const reading = log.read({ offset, maxBytes: READ_BYTES, minOneBatch: true, limit: "highWatermark" });
    if (reading instanceof Promise && !await partition.unlessHung(reading)) return "offline";
    const read = await reading;
    if (read.kind === "refused") {
      if (read.errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER) throw unavailable(`${partition.folder} has moved`);
      if (offset >= log.logStartOffset) return "unreadable";
      offset = startOffset = Math.min(log.logStartOffset, endOffset);
      continue;
    }
    let length = 0;
    for (offset = endOffset; length < read.bytes.length && baseOffset(read.bytes, length) < endOffset;) {
      offset = nextOffset(read.bytes, length);
      length += sizeInBytes(read.bytes, length);
    }
    const room = writer.add(EntryKind.records, index, read.bytes.subarray(0, length));
    read.release();
    if (room) await room;
    if (offset < endOffset) await yieldToEventLoop();
  }
  // Compaction may have removed a record from before the cut in favor of a newer one, which this backup lacks.
  if (log.mayHaveCompacted(fromOffset, visible.segmentChanges)) throw unavailable(`${partition.folder} was compacted`);
  if (!wanted.savesShares) return startOffset;
  const shares = await (visible.shares ?? []);
  if (shares === null) return "unreadable";
  await writer.add(EntryKind.shares, index, Buffer.from(JSON.stringify([...shares])));
  return startOffset;
}

/** With `flush.*` settings or after damage, a new leader may lack the last uploaded records, and use their offsets again. */
function hasLostUploaded(
  { log, epoch, startOffset, endOffset }: VisibleLog,
  { fromOffset, fromEpoch }: WantedLog,
): boolean {
  if (fromEpoch < 0 || fromEpoch === epoch || fromOffset <= startOffset) return false;
  return fromOffset > endOffset || log.epochAt(fromOffset - 1) > fromEpoch;
}
