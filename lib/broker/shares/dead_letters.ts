/**
 * Writes the records that a share group has given up to its dead-letter topic (KIP-1191). A letter is written at least
 * once: its record leaves the window only after the letter is synced.
 */

import { KeyedMutex } from "../../base/async/mutex.ts";
import { ErrorCode, errorName, isRefusal, KafkaError } from "../../base/errors.ts";
import { prepareParamsFor } from "../../cluster/topics/batch_rules.ts";
import { planTopic } from "../../cluster/topics/topic_plan.ts";
import type { Topic } from "../../cluster/topics/topic_registry.ts";
import { produceRequest } from "../../protocol/messages/produce.ts";
import { appendDeadLettersRequest, appendDeadLettersResponse } from "../../protocol/messages/share_offsets.ts";
import { HEADER_BYTES, isControl, nextOffset } from "../../protocol/records/batch.ts";
import { DEAD_LETTER_HEADERS, type Payload } from "../../protocol/records/dead_letter.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { buildBatch, type RecordInput, RecordsWriter } from "../../protocol/records/record.ts";
import type { ValueOf } from "../../protocol/schema.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import type { Partition } from "../partitions/partition.ts";
import { partitionRefusal, type ShareContext, writablePartition } from "./share_context.ts";
import type { ShareRules } from "./share_rules.ts";
import type { OffsetRun, OffsetSpan } from "./share_window.ts";

/** The partition that the records are from. */
interface Source {
  readonly partition: Pick<Partition, "topic" | "topicId" | "index">;
  readonly log: PartitionLog;
}

const MESSAGES = { rejected: "Offset rejected by client.", exhausted: "Offset delivery count exceeded the threshold." };
/** For one batch of letters. Each read may decompress a batch on the event loop. */
const MAX_LETTERS = 1000;
const MAX_READS = 32;
/** A batch takes no further letter at this size. */
const BATCH_BYTES = 1 << 20;

export class DeadLetters {
  /** Letters that this broker has had written since its start. */
  written = 0;
  /** One batch at a time for each source bounds the memory, however many groups there are. */
  readonly #sources = new KeyedMutex();

  constructor(private readonly context: ShareContext) {}

  /** Writes one batch with the first of these offsets. Resolves to those, once they are durable. @throws {KafkaError} */
  async write(source: Source, groupId: string, runs: readonly OffsetRun[], rules: ShareRules): Promise<OffsetSpan[]> {
    const { nodeId, cluster, connections } = this.context;
    const { name, topicId, partitionCount, settings } = await this.#topic(rules.deadLetterTopic);
    return await this.#sources.run(`${source.partition.topic}/${source.partition.index}`, async () => {
      const maxBytes = Math.min(settings["max.message.bytes"], settings["segment.bytes"]) - HEADER_BYTES;
      const dead = runs.values().flatMap(offsetsOf).take(MAX_LETTERS).toArray();
      const offsets = dead.map(({ offset }) => offset);
      const payloads = rules.copiesRecords ? await this.#payloads(source.log, offsets, maxBytes) : null;
      const letters = dead.slice(0, payloads?.length)
        .map(({ offset, run }, at) => ({ ...payloads?.[at], headers: headersOf(source, groupId, offset, run) }));
      const records = fitting(letters, maxBytes);
      const partition = source.partition.index % partitionCount;
      const request = { topicId, partition, batch: buildBatch({ records, timestamp: this.context.clock.wallMs() }) };
      const leader = cluster.leadershipOf(name, partition)?.nodeId ?? nodeId;
      const reply = leader === nodeId
        ? await this.append(request)
        : await connections.call(leader, appendDeadLettersRequest, appendDeadLettersResponse, 0, request);
      const errorCode = (reply?.errorCode ?? ErrorCode.NETWORK_EXCEPTION) as ErrorCode;
      if (errorCode !== ErrorCode.NONE) {
        throw new KafkaError(errorCode, `${name}/${partition}: ${reply?.errorMessage ?? errorName(errorCode)}`);
      }
      this.written += records.length;
      const count = payloads === null ? 0 : records.filter(({ value }) => value === undefined).length;
      if (count > 0) {
        this.context.logger.warn("dead letters lack their records, which are gone or too large", {
          group: groupId,
          topic: name,
          count,
        });
      }
      return offsets.slice(0, records.length).map((first) => ({ first, end: first + 1 }));
    });
  }

  /** Answers an AppendDeadLetters request. */
  append(request: ValueOf<typeof appendDeadLettersRequest>): Promise<ValueOf<typeof appendDeadLettersResponse>> {
    return this.#append(request).catch(partitionRefusal)
      .then(({ errorCode, message }) => ({ errorCode, errorMessage: message ?? null }));
  }

  async #append(
    request: ValueOf<typeof appendDeadLettersRequest>,
  ): Promise<{ errorCode: ErrorCode; message?: string }> {
    const { clock, batchThread } = this.context;
    const { topic, partition, log } = await writablePartition(this.context, request);
    const prepareParams = prepareParamsFor(topic, partition.index, {
      apiVersion: produceRequest.maxVersion,
      nowMs: clock.wallMs(),
    });
    const prepared = await batchThread.run("prepare", [request.batch, prepareParams]);
    if (prepared.kind === "refused") return prepared;
    if (this.context.topics.getById(topic.topicId)?.isSealed) return { errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER };
    const noRoom = partition.space?.admit(prepared.batch.length);
    if (noRoom) return { errorCode: ErrorCode.KAFKA_STORAGE_ERROR, message: noRoom };
    const appended = log.append(prepared.batch, clock.wallMs());
    if (appended.kind === "refused") return appended;
    partition.appendedBytes += prepared.batch.length;
    // Sync regardless of `flush.*`: the group forgets the records next.
    const syncing = log.sync();
    return { errorCode: await partition.unlessHung(syncing) ? await syncing : ErrorCode.KAFKA_STORAGE_ERROR };
  }

  /** The broker writes with its own rights, so the topic's name and settings have to permit dead letters. */
  async #topic(name: string): Promise<Topic> {
    const { config, topics, cluster } = this.context;
    const refused = (why: string) => new KafkaError(ErrorCode.INVALID_CONFIG, `the dead-letter topic ${name} ${why}`);
    const [prefix, enable] = [
      config.get("errors.deadletterqueue.topic.name.prefix"),
      "errors.deadletterqueue.group.enable",
    ] as const;
    if (!name.startsWith(prefix)) throw refused(`must begin with "${prefix}"`);
    if (topics.get(name) === undefined && config.get("errors.deadletterqueue.auto.create.topics.enable")) {
      const configs = [{ name: enable, value: "true" }, { name: "message.timestamp.type", value: "CreateTime" }];
      const spec = { name, numPartitions: -1, replicationFactor: -1, assignments: [], configs };
      const namesLike = (key: string) => topics.namesLike(key);
      const created = await topics.create(
        name,
        () => planTopic(spec, { namesLike, brokerIds: cluster.registeredIds(), config }),
      );
      if (isRefusal(created) && topics.get(name) === undefined) throw refused(`cannot be created: ${created.message}`);
    }
    const topic = topics.get(name);
    if (topic === undefined) throw refused("does not exist");
    if (!topic.settings[enable]) throw refused(`needs ${enable}=true`);
    return topic;
  }

  /** Returns the payloads of the first of these offsets; at least one. */
  async #payloads(log: PartitionLog, offsets: readonly number[], maxBytes: number): Promise<Payload[]> {
    const payloads: Payload[] = offsets.filter((offset) => offset < log.logStartOffset).map(() => undefined);
    for (
      let bytes = 0, reads = 0;
      payloads.length < offsets.length && bytes < BATCH_BYTES && reads < MAX_READS;
      reads++
    ) {
      const offset = offsets[payloads.length];
      const read = await log.read({ offset, maxBytes: 0, minOneBatch: true, limit: "highWatermark" });
      if (read.kind === "refused") {
        throw new KafkaError(read.errorCode, `offset ${offset}: ${errorName(read.errorCode)}`);
      }
      try {
        const end = read.bytes.length === 0 ? Infinity : nextOffset(read.bytes);
        const inside = offsets.filter((one) => one >= offset && one < end);
        const found = end === Infinity || isControl(read.bytes)
          ? inside.map(() => undefined)
          : await this.context.batchThread.run("payloads", [read.bytes, inside, maxBytes]);
        if (found instanceof RecordsFault) throw new KafkaError(found.errorCode, found.message);
        payloads.push(...found);
        bytes += found.reduce(
          (sum, one) => sum + (one?.key?.length ?? 0) + (one?.value?.length ?? 0),
          read.bytes.length,
        );
      } finally {
        read.release();
      }
    }
    return payloads;
  }
}

function* offsetsOf(run: OffsetRun): Generator<{ offset: number; run: OffsetRun }, undefined> {
  for (let offset = run.first; offset < run.end; offset++) yield { offset, run };
}

function headersOf(
  { partition: { topic, topicId, index } }: Source,
  group: string,
  offset: number,
  { state, deliveryCount }: OffsetRun,
) {
  const message = state === "rejected" ? MESSAGES.rejected : MESSAGES.exhausted;
  const values: Record<string, unknown> = { topic, partition: index, offset, group, deliveryCount, message, topicId };
  return Object.entries(DEAD_LETTER_HEADERS).map(([name, key]) => ({ key, value: String(values[name]) }));
}

/** Returns the first letters that fit into a batch together, or else the first one without its payload. */
function fitting(letters: readonly RecordInput[], maxBytes: number): RecordInput[] {
  const writer = new RecordsWriter();
  const count = letters.findIndex((letter, at) => {
    writer.add(letter, 0);
    return writer.written().length > (at === 0 ? maxBytes : Math.min(maxBytes, BATCH_BYTES));
  });
  return count === 0 ? [{ headers: letters[0].headers }] : letters.slice(0, count < 0 ? undefined : count);
}
