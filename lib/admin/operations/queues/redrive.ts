/**
 * Sends dead letters back: writes their records to their partitions again, at least once.
 *
 * Whoever may write to the dead-letter topic can forge a letter, and the caller's rights would deliver it. So a letter
 * counts only as a pointer to a committed record, in a partition that the group reads. A letter's own key and value are
 * sent only on request.
 *
 * Progress is kept as the start offsets of two share groups, because those never expire: `GROUP.redrive` is behind the
 * letters that were seen, and `GROUP.redrive.copies` is at the first letter whose copy was held back.
 */

import { Buffer } from "node:buffer";
import { systemRandom } from "../../../base/clock.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { ClusterClient } from "../../../network/client/cluster_client.ts";
import { Leaders } from "../../../network/client/leaders.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { type ReadRecord, RecordReader } from "../../../network/client/record_reader.ts";
import { type NewRecord, RecordWriter } from "../../../network/client/record_writer.ts";
import { partitionKey } from "../../../partition_state.ts";
import { DEAD_LETTER_HEADERS } from "../../../protocol/records/dead_letter.ts";
import { describeConfigs, ResourceType } from "../configs.ts";
import { setStartOffsets, sharePositions } from "./share_offsets.ts";

export interface RedriveReport {
  readonly deadLetterTopic: string;
  /** Records by topic. */
  readonly sent: Readonly<Record<string, number>>;
  /** How many of the sent records are a letter's own copy. */
  readonly sentCopies: number;
  /** The number of letters whose original is gone, and whose own copy was not asked for. */
  readonly heldBack: number;
  /**
   * The number of letters that cannot be sent back: either the original is gone and the letter has no copy of it, or
   * the group does not read the record's partition.
   */
  readonly skipped: number;
}

export interface RedriveOptions {
  readonly isDryRun: boolean;
  /** Whether a letter's own key and value are sent if its original is gone. */
  readonly trustsCopies: boolean;
}

interface Position extends TopicPartition {
  readonly offset: number;
}

/** A dead letter, and where its record was. */
interface Letter extends Position {
  readonly groupId: string;
  readonly copy: ReadRecord;
}

const LETTERS_AT_ONCE = 500;
/** As a start offset, this makes a share group forget its position. */
const NO_OFFSET = -1;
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
  const sources = await startOffsetsOf(client, groupId);
  if (sources.size === 0) throw new CommandFailure(`share group ${groupId} reads no topic that this user may describe`);
  const seenId = `${groupId}.redrive`;
  const heldId = `${groupId}.redrive.copies`;
  const seen = await startOffsetsOf(client, seenId);
  const held = await startOffsetsOf(client, heldId);
  const save = async (id: string, positions: readonly Position[]) => {
    if (!isDryRun && positions.length > 0) await setStartOffsets(client, id, positions);
  };
  const rereads = (key: TopicPartition) => trustsCopies && held.has(partitionKey(key));
  const startOf = (key: TopicPartition) => {
    const firstUnseen = seen.get(partitionKey(key)) ?? 0;
    return rereads(key) ? Math.min(firstUnseen, held.get(partitionKey(key))!) : firstUnseen;
  };
  const isUnseen = (at: Position) => !rereads(at) || at.offset >= (seen.get(partitionKey(at)) ?? 0);

  const reader = new RecordReader(leaders, "read_committed");
  const partitions = await leaders.partitionsOf(deadLetterTopic);
  await reader.assign(partitions.map((key) => ({ ...key, offset: startOf(key) })), "start", "end");
  const remember = () => save(seenId, reader.ranges.filter(isUnseen));
  const writers = new Map<string, RecordWriter>();
  const sent = new Map<string, number>();
  const counts = { sentCopies: 0, heldBack: 0, skipped: 0 };
  // Progress is also saved before the first poll, so that a missing permission fails before anything is sent.
  for (await remember(); !reader.isDone; await remember()) {
    const letters = Iterator.from(await reader.poll()).take(LETTERS_AT_ONCE).map(letterOf)
      .filter((one) => one.groupId === groupId).toArray();
    const readable = new Set(letters.filter((one) => sources.has(partitionKey(one))));
    const originals = await originalsOf(leaders, readable);
    const records: (NewRecord & TopicPartition)[] = [];
    const newlyHeld: Position[] = [];
    for (const letter of letters) {
      const { topic, partition, copy } = letter;
      const original = originals.get(letter);
      // A letter is read a second time only for the copy that was held back.
      const isNew = isUnseen(copy);
      if (original !== undefined) {
        const { key, value, headers } = original;
        if (isNew) records.push({ topic, partition, key, value, headers });
      } else if (!readable.has(letter) || !hasCopy(letter)) {
        if (isNew) counts.skipped++;
      } else if (trustsCopies) {
        counts.sentCopies++;
        records.push({ topic, partition, key: copy.key, value: copy.value });
      } else {
        counts.heldBack++;
        if (!held.has(partitionKey(copy))) newlyHeld.push(copy);
        held.set(partitionKey(copy), copy.offset);
      }
    }
    await save(heldId, newlyHeld);
    for (const [topic, some] of Map.groupBy(records, ({ topic }) => topic)) {
      if (!writers.has(topic)) writers.set(topic, new RecordWriter(leaders, systemRandom, topic));
      if (!isDryRun) await writers.get(topic)!.write(some);
      sent.set(topic, (sent.get(topic) ?? 0) + some.length);
    }
  }
  if (trustsCopies && held.size > 0) await save(heldId, partitions.map((key) => ({ ...key, offset: NO_OFFSET })));
  return { deadLetterTopic, sent: Object.fromEntries(sent), ...counts };
}

/** Returns a share group's start offsets by `TOPIC/PARTITION`. */
async function startOffsetsOf(client: ClusterClient, groupId: string): Promise<Map<string, number>> {
  return new Map((await sharePositions(client, groupId)).map((one) => [partitionKey(one), one.offset]));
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
    partition: parseInt(text("partition")),
    offset: parseInt(text("offset")),
  };
}

/** Returns the records that the letters point to, as far as those still exist. */
async function originalsOf(leaders: Leaders, letters: Iterable<Letter>): Promise<Map<Letter, ReadRecord>> {
  const originals = new Map<Letter, ReadRecord>();
  for (const some of Map.groupBy(letters, partitionKey).values()) {
    const records = await committedRecords(leaders, some[0], some.map(({ offset }) => offset));
    for (const letter of some) {
      const record = records.get(letter.offset);
      if (record !== undefined && isOriginal(record, letter)) originals.set(letter, record);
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
function isOriginal(record: ReadRecord, letter: Letter): boolean {
  const { key, value, timestamp } = letter.copy;
  return hasCopy(letter)
    ? isEqual(record.key, key) && isEqual(record.value, value)
    : record.timestamp <= Number(timestamp) + MAX_SKEW_MS;
}

function hasCopy({ copy }: Letter): boolean {
  return copy.key !== null || copy.value !== null;
}

function isEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}
