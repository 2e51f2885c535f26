/**
 * Sends dead letters back: writes their records to their partitions again, at least once.
 *
 * Whoever may write to the dead-letter topic can forge a letter, and the caller's rights would deliver it. So a letter
 * counts only as a pointer to a committed record, in a partition that the group reads. A letter's own key and value are
 * sent only on request.
 */

import { Buffer } from "node:buffer";
import { systemRandom } from "../../../base/clock.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import { type OffsetRange, union } from "../../../base/offset_range.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { ClusterClient } from "../../../network/client/cluster_client.ts";
import { Leaders } from "../../../network/client/leaders.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { type ReadRecord, RecordReader } from "../../../network/client/record_reader.ts";
import { type NewRecord, RecordWriter } from "../../../network/client/record_writer.ts";
import { partitionKey } from "../../../partition_state.ts";
import { DEAD_LETTER_HEADERS } from "../../../protocol/records/dead_letter.ts";
import { describeConfigs, ResourceType } from "../configs.ts";
import { type Outcome, type Position, RedriveProgress } from "./redrive_progress.ts";
import { sharePositions } from "./share_offsets.ts";

/**
 * - `foreign`: the letter does not point to a partition that the group reads and the caller may describe.
 * - `gone`: the original was deleted, compacted away or aborted.
 * - `different`: another record has the original's offset.
 */
export type HoldCause = "foreign" | "gone" | "different";

export interface RedriveReport {
  readonly deadLetterTopic: string;
  /** Records by topic. */
  readonly sent: Readonly<Record<string, number>>;
  /** By `TOPIC/PARTITION`: the offsets of the originals that are among them. */
  readonly originals: Readonly<Record<string, readonly OffsetRange[]>>;
  /** How many of them are a letter's own copy. */
  readonly sentCopies: number;
  /** The number of new letters that are held back. Later calls try them again. */
  readonly skipped: number;
  /** Those of them by cause. */
  readonly skippedFor: Readonly<Partial<Record<HoldCause, number>>>;
  /** The number of letters that an earlier call has held back, and this one too. */
  readonly stillSkipped: number;
  /** How many of all those have a copy that {@link RedriveOptions.trustsCopies} would send. */
  readonly heldCopies: number;
}

export interface RedriveOptions {
  readonly isDryRun: boolean;
  /** Whether a letter's own key and value are sent if its original is gone. */
  readonly trustsCopies: boolean;
}

/** A dead letter, and where its record was. */
interface Letter extends Position {
  readonly groupId: string;
  /** Empty if Kafka, or kaas 0.9.0 or older, has written the letter. */
  readonly topicId: string;
  readonly copy: ReadRecord;
}

const LETTERS_AT_ONCE = 500;
const READ_COMMITTED = 1;
/** How far a producer's clock may be ahead: the default of `message.timestamp.after.max.ms`. */
const MAX_SKEW_MS = 3_600_000;

/**
 * Sends back the letters of a group that exist at the call, and that no earlier call has sent.
 * @throws {CommandFailure} @throws {KafkaError}
 */
export async function redrive(
  client: ClusterClient,
  groupId: string,
  { isDryRun, trustsCopies }: RedriveOptions,
): Promise<RedriveReport> {
  const leaders = client.leaders();
  const deadLetterTopic = await deadLetterTopicOf(client, groupId);
  const sources = new Set((await sharePositions(client, groupId)).map(partitionKey));
  if (sources.size === 0) {
    throw new CommandFailure(
      `share group ${groupId} reads no topic that this user may describe, or its topics have been deleted`,
    );
  }
  const progress = await RedriveProgress.load(client, groupId, deadLetterTopic);
  const partitions = await leaders.partitionsOf(deadLetterTopic);
  const ends = await offsetsAt(leaders, partitions, LATEST);
  for (const [at, key] of partitions.entries()) progress.endsAt({ ...key, offset: ends[at] });
  const reader = new RecordReader(leaders, "read_committed");
  await reader.assign(partitions.map((key) => ({ ...key, offset: progress.startOf(key) })), "start", "end");
  const remember = () => isDryRun || progress.save(reader.ranges);

  const writers = new Map<string, RecordWriter>();
  const tally = new Tally();
  // Progress is also saved before the first poll, so that a missing permission fails before anything is sent.
  for (await remember(); !reader.isDone; await remember()) {
    const letters = Iterator.from(await reader.poll()).take(LETTERS_AT_ONCE).map(letterOf)
      .filter((one) => one.groupId === groupId).toArray();
    const pending = letters.filter(({ copy }) => progress.stateOf(copy) !== "sent");
    const originals = await originalsOf(client, leaders, pending.filter((one) => sources.has(partitionKey(one))));
    const records: (NewRecord & TopicPartition)[] = [];
    const held = new Set<Letter>();
    for (const letter of pending) {
      const { topic, partition, copy } = letter;
      const original = originals.get(letter) ?? "foreign";
      const isCopyUsable = hasCopy(letter) && sources.has(partitionKey(letter));
      if (typeof original !== "string") {
        const { key, value, headers } = original;
        if (tally.addOriginal(letter)) records.push({ topic, partition, key, value, headers });
      } else if (isCopyUsable && trustsCopies) {
        tally.addCopy(letter);
        records.push({ topic, partition, key: copy.key, value: copy.value });
      } else {
        tally.addHeld({ isNew: progress.stateOf(copy) === "new", isCopyUsable, cause: original });
        held.add(letter);
      }
    }
    progress.record(letters.map((one): Outcome => ({ ...one.copy, isHeld: held.has(one) })));
    for (const [topic, some] of Map.groupBy(isDryRun ? [] : records, ({ topic }) => topic)) {
      if (!writers.has(topic)) writers.set(topic, new RecordWriter(leaders, systemRandom, topic));
      await writers.get(topic)!.write(some);
    }
  }
  return { deadLetterTopic, ...tally.report() };
}

/** Counts what one call sends and holds back. */
class Tally {
  readonly #sent = new Map<string, number>();
  readonly #originals = new Map<string, Set<number>>();
  readonly #counts = {
    sentCopies: 0,
    skipped: 0,
    skippedFor: {} as Partial<Record<HoldCause, number>>,
    stillSkipped: 0,
    heldCopies: 0,
  };

  /** Returns false if another letter has pointed to the same record, which is sent only once. */
  addOriginal(letter: Letter): boolean {
    const offsets = this.#originals.get(partitionKey(letter)) ?? new Set<number>();
    if (offsets.has(letter.offset)) return false;
    this.#originals.set(partitionKey(letter), offsets.add(letter.offset));
    this.#addSent(letter);
    return true;
  }

  addCopy(letter: Letter): void {
    this.#counts.sentCopies++;
    this.#addSent(letter);
  }

  addHeld({ isNew, isCopyUsable, cause }: { isNew: boolean; isCopyUsable: boolean; cause: HoldCause }): void {
    if (isNew) this.#counts.skippedFor[cause] = (this.#counts.skippedFor[cause] ?? 0) + 1;
    this.#counts[isNew ? "skipped" : "stillSkipped"]++;
    if (isCopyUsable) this.#counts.heldCopies++;
  }

  report(): Omit<RedriveReport, "deadLetterTopic"> {
    const rangesOf = (offsets: Set<number>) =>
      union(Array.from(offsets, (firstOffset) => ({ firstOffset, endOffset: firstOffset + 1 })));
    const originals = Array.from(this.#originals, ([key, offsets]) => [key, rangesOf(offsets)]);
    return { sent: Object.fromEntries(this.#sent), originals: Object.fromEntries(originals), ...this.#counts };
  }

  #addSent({ topic }: Letter): void {
    this.#sent.set(topic, (this.#sent.get(topic) ?? 0) + 1);
  }
}

async function deadLetterTopicOf(client: ClusterClient, groupId: string): Promise<string> {
  const setting = "errors.deadletterqueue.topic.name";
  const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.group, name: groupId }]);
  const topic = configs.find(({ name }) => name === setting)?.value;
  if (!topic) throw new CommandFailure(`group ${groupId} has no dead-letter topic: ${setting} is not set`);
  return topic;
}

function letterOf(copy: ReadRecord): Letter {
  const text = (name: keyof typeof DEAD_LETTER_HEADERS) =>
    Buffer.from(copy.headers.find(({ key }) => key === DEAD_LETTER_HEADERS[name])?.value ?? []).toString();
  return {
    copy,
    groupId: text("group"),
    topic: text("topic"),
    topicId: text("topicId"),
    partition: parseInt(text("partition")),
    offset: parseInt(text("offset")),
  };
}

/** Returns the records that the letters point to, or why they cannot be had. */
async function originalsOf(
  client: ClusterClient,
  leaders: Leaders,
  letters: Iterable<Letter>,
): Promise<Map<Letter, ReadRecord | HoldCause>> {
  const originals = new Map<Letter, ReadRecord | HoldCause>();
  for (const some of Map.groupBy(letters, partitionKey).values()) {
    const records = await committedRecords(leaders, some[0], some.map(({ offset }) => offset));
    const { topics: [{ topicId }] } = await client.metadata([some[0].topic]);
    for (const letter of some) {
      const record = records.get(letter.offset);
      originals.set(letter, record === undefined ? "gone" : isOriginal(record, topicId, letter) ? record : "different");
    }
  }
  return originals;
}

/**
 * Returns the records at these offsets. A share group can get aborted records, which a redrive must not commit.
 * @throws {CommandFailure} if an open transaction hides the outcome of a record
 */
async function committedRecords(
  leaders: Leaders,
  { topic, partition }: TopicPartition,
  offsets: readonly number[],
): Promise<Map<number, ReadRecord>> {
  const [logEnd] = await offsetsAt(leaders, [{ topic, partition }], LATEST);
  const [stableEnd] = await offsetsAt(leaders, [{ topic, partition }], LATEST, READ_COMMITTED);
  const wanted = new Set(offsets.filter((offset) => offset < logEnd).sort((a, b) => a - b));
  const range = { topic, partition, offset: 0, endOffset: Math.max(...wanted) + 1 };
  if (range.endOffset > stableEnd) {
    throw new CommandFailure(
      `a transaction is open in ${partitionKey(range)}: run the command again when it has ended`,
    );
  }
  const reader = new RecordReader(leaders, "read_committed");
  const records = new Map<number, ReadRecord>();
  reader.add(range);
  for (const offset of wanted) {
    for (range.offset = Math.max(range.offset, offset); range.offset === offset;) {
      for (const record of await reader.poll()) if (wanted.has(record.offset)) records.set(record.offset, record);
    }
  }
  return records;
}

/** After a topic was recreated or restored, another record has the letter's offset. */
function isOriginal(record: ReadRecord, topicId: string, letter: Letter): boolean {
  const { key, value, timestamp } = letter.copy;
  if (hasCopy(letter)) return isEqual(record.key, key) && isEqual(record.value, value);
  return letter.topicId === "" ? record.timestamp <= Number(timestamp) + MAX_SKEW_MS : letter.topicId === topicId;
}

function hasCopy({ copy }: Letter): boolean {
  return copy.key !== null || copy.value !== null;
}

function isEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}
