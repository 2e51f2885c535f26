/**
 * Sends dead letters back: writes their records to their partitions again, at least once. How far that has got is kept
 * as the start offsets of a share group of its own, because those never expire.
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
  /**
   * The number of dead letters that were not sent back: either the original record is gone and the dead letter has no
   * copy of it, or the group does not read the record's partition.
   */
  readonly skipped: number;
}

/** A dead letter, and where its record was. */
interface Letter extends TopicPartition {
  readonly offset: number;
  readonly groupId: string;
  readonly copy: ReadRecord;
}

const LETTERS_AT_ONCE = 500;
/** How far a producer's clock may be ahead: the default of `message.timestamp.after.max.ms`. */
const MAX_SKEW_MS = 3_600_000;

/**
 * Sends back the letters of a group that exist at the call, and that no earlier call has sent.
 * @throws {CommandFailure} @throws {KafkaError}
 */
export async function redrive(
  client: ClusterClient,
  groupId: string,
  { isDryRun }: { isDryRun: boolean },
): Promise<RedriveReport> {
  const leaders = client.leaders();
  const progressId = `${groupId}.redrive`;
  const deadLetterTopic = await deadLetterTopicOf(client, groupId);
  const offsetsOf = async (id: string) =>
    new Map((await sharePositions(client, id)).map((one) => [partitionKey(one), one.offset]));
  // Whoever may write to the dead-letter topic must not get records into any topic by forging a letter.
  const sources = await offsetsOf(groupId);
  const done = await offsetsOf(progressId);
  if (sources.size === 0) throw new CommandFailure(`share group ${groupId} reads no topic that this user may describe`);
  const reader = new RecordReader(leaders, "read_committed");
  const partitions = await leaders.partitionsOf(deadLetterTopic);
  await reader.assign(partitions.map((key) => ({ ...key, offset: done.get(partitionKey(key)) })), "start", "end");
  const remember = () => isDryRun || setStartOffsets(client, progressId, reader.ranges);
  const writers = new Map<string, RecordWriter>();
  const sent = new Map<string, number>();
  let skipped = 0;
  // Progress is also saved before the first poll, so that a missing permission fails before anything is sent.
  for (await remember(); !reader.isDone; await remember()) {
    const letters = Iterator.from(await reader.poll()).take(LETTERS_AT_ONCE).map(letterOf).filter((one) =>
      one.groupId === groupId
    );
    for (const [source, some] of Map.groupBy(letters, partitionKey)) {
      const [{ topic }] = some;
      const records = sources.has(source) ? await recordsOf(leaders, some) : [];
      skipped += some.length - records.length;
      if (records.length === 0) continue;
      if (!writers.has(topic)) writers.set(topic, new RecordWriter(leaders, systemRandom, topic));
      if (!isDryRun) await writers.get(topic)!.write(records);
      sent.set(topic, (sent.get(topic) ?? 0) + records.length);
    }
  }
  return { deadLetterTopic, sent: Object.fromEntries(sent), skipped };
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

/** Returns the records of one partition's letters. An original is better than a copy, which lacks the headers. */
async function recordsOf(leaders: Leaders, letters: readonly Letter[]): Promise<NewRecord[]> {
  const [{ topic, partition }] = letters;
  const [logEnd] = await offsetsAt(leaders, [{ topic, partition }], LATEST);
  const wanted = new Set(letters.map(({ offset }) => offset).filter((offset) => offset < logEnd).sort((a, b) => a - b));
  const reader = new RecordReader(leaders, "read_uncommitted");
  const originals = new Map<number, ReadRecord>();
  const range = { topic, partition, offset: 0, endOffset: Math.max(...wanted) + 1 };
  reader.add(range);
  for (const offset of wanted) {
    for (range.offset = Math.max(range.offset, offset); range.offset === offset;) {
      for (const record of await reader.poll()) if (wanted.has(record.offset)) originals.set(record.offset, record);
    }
  }
  return letters.flatMap(({ offset, copy }) => {
    const original = originals.get(offset);
    const hasCopy = copy.key !== null || copy.value !== null;
    // After a topic was recreated or restored, another record has the offset.
    const isSame = original &&
      (hasCopy
        ? isEqual(original.key, copy.key) && isEqual(original.value, copy.value)
        : original.timestamp <= Number(copy.timestamp) + MAX_SKEW_MS);
    if (isSame) return { partition, key: original.key, value: original.value, headers: original.headers };
    return hasCopy ? { partition, key: copy.key, value: copy.value } : [];
  });
}

function isEqual(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}
