/** `produce` and `records`, with which a test needs no client of its own. */

import type { InputRecord } from "../admin/records/json_lines.ts";
import { RecordEncoder } from "../admin/records/line_schemas.ts";
import type { RegistryClient } from "../admin/schemas/client.ts";
import { RecordDecoder } from "../admin/schemas/record_decoder.ts";
import { systemClock, systemRandom } from "../base/clock.ts";
import type { Leaders } from "../network/client/leaders.ts";
import { type ReadRecord, RecordReader } from "../network/client/record_reader.ts";
import { RecordWriter } from "../network/client/record_writer.ts";
import { ignoreMissing } from "../registry/api.ts";
import { RECORD_PARTS, type RecordPart } from "../registry/schema_ids.ts";
import type { Brokers } from "./brokers/brokers.ts";
import type { Params } from "./calls.ts";
import { about } from "./fixtures/fixture_files.ts";
import { parseRecord } from "./fixtures/fixtures.ts";
import { waitFor } from "./waiting.ts";

export interface RecordsOptions {
  readonly brokers: Brokers;
  readonly leaders: Leaders;
  /** Returns null while it has no schemas, so that its code need not be loaded. */
  registry(): RegistryClient | null;
}

/** A record for a test to look at. Bytes are in base64. */
export interface ShownRecord {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly keyBytes: string | null;
  readonly valueBytes: string | null;
  readonly headers: Readonly<Record<string, string | null>>;
}

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });

/** Writes nothing if a record is wrong. @throws {Error} */
export async function produce(
  { brokers, leaders, registry }: RecordsOptions,
  { topic, records }: Params<"produce">,
): Promise<void> {
  const encode = await encoderOf(registry(), topic);
  const encoded: InputRecord[] = [];
  for (const [at, given] of records.entries()) {
    const { headers = [], timestamp, ...others } = given;
    for (const part of RECORD_PARTS) if (isScalar(others[part])) others[part] = JSON.stringify(others[part]);
    const list = Array.isArray(headers) || typeof headers !== "object" ? headers : Object.entries(headers ?? {});
    const line = JSON.stringify({ ...others, headers: list, timestamp: timestamp ?? undefined });
    encoded.push(await about(`records[${at}]`, () => encode(parseRecord(line))));
  }
  if (brokers.partitionsOf(topic).length === 0) {
    if (!brokers.any.config.get("auto.create.topics.enable")) throw noTopic(brokers, topic);
    // A client may be creating it at the same time.
    await brokers.createTopic({ name: topic, config: {} }).catch((error) => {
      if (brokers.partitionsOf(topic).length === 0) throw error;
    });
  }
  // After advanceClock, a record with the machine's time would look old.
  const nowMs = Math.round(brokers.any.clock.wallMs());
  await new RecordWriter(leaders, systemRandom, topic).write(
    encoded.map((one) => ({ ...one, timestamp: one.timestamp ?? nowMs })),
  );
}

/** Also a number that has kept its digits. */
function isScalar(value: unknown): boolean {
  return /^[-\dtf]/.test(JSON.stringify(value) ?? "");
}

/** Text takes the latest schema of the topic's subject, and bytes stay as they are. */
async function encoderOf(
  registry: RegistryClient | null,
  topic: string,
): Promise<(record: InputRecord) => Promise<InputRecord>> {
  const encoders = new Map<RecordPart, RecordEncoder | undefined>();
  for (const part of RECORD_PARTS) {
    const options = { [part === "key" ? "keySchema" : "schema"]: `${topic}-${part}` };
    if (registry) encoders.set(part, await RecordEncoder.open(registry, topic, options).catch(ignoreMissing));
  }
  return async (record) => {
    for (const [part, encoder] of encoders) if (typeof record[part] === "string") await encoder?.encode(record);
    return record;
  };
}

/** Returns the committed records of a topic. @throws {Error} */
export async function recordsOf(
  { brokers, leaders, registry }: RecordsOptions,
  { topic, count, timeoutMs }: Params<"records">,
): Promise<ShownRecord[]> {
  // A misspelled name must not look like a topic without records.
  if (count === 0 && brokers.partitionsOf(topic).length === 0) throw noTopic(brokers, topic);
  const records: ReadRecord[] = [];
  const positions = new Map<number, number>();
  await waitFor(`for ${count} records`, timeoutMs, async () => {
    const partitions = brokers.partitionsOf(topic);
    if (partitions.length === 0) return [noTopic(brokers, topic).message];
    const reader = new RecordReader(leaders, "read_committed");
    const obstacles: string[] = [];
    let hasOpen = false;
    for (const partition of partitions) {
      const log = await brokers.logOf(partition);
      if (typeof log === "string") {
        obstacles.push(log);
        continue;
      }
      const offset = Math.max(positions.get(partition.partition) ?? 0, log.logStartOffset);
      reader.add({ ...partition, offset, endOffset: log.lastStableOffset });
      positions.set(partition.partition, log.lastStableOffset);
      hasOpen ||= log.lastStableOffset < log.highWatermark;
    }
    while (!reader.isDone) for (const record of await reader.poll()) records.push(record);
    if (records.length < count) {
      obstacles.push(`${topic} has ${records.length}${hasOpen ? ", and an open transaction" : ""}`);
    }
    return obstacles;
  });
  const schemas = registry();
  const decoder = schemas && new RecordDecoder(schemas, systemClock);
  records.sort((a, b) => a.partition - b.partition || a.offset - b.offset);
  return await Array.fromAsync(records, (record) => shown(record, decoder));
}

async function shown(record: ReadRecord, decoder: RecordDecoder | null): Promise<ShownRecord> {
  const { partition, offset, timestamp, key, value, headers } = record;
  const text = (bytes: Uint8Array | null) => bytes && utf8.decode(bytes);
  // A test may want to see a record that cannot be decoded, as in a topic of dead letters.
  const decoded = async (part: RecordPart) =>
    (await Promise.resolve(decoder?.decode(record, part)).catch(() => null))?.json ?? text(record[part]);
  return {
    partition,
    offset,
    timestamp: Number(timestamp),
    key: await decoded("key"),
    value: await decoded("value"),
    keyBytes: key?.toBase64() ?? null,
    valueBytes: value?.toBase64() ?? null,
    headers: Object.fromEntries(headers.map(({ key, value }) => [key, text(value)])),
  };
}

function noTopic(brokers: Brokers, topic: string): Error {
  const names = Array.from(brokers.any.topics.all(), ({ name }) => name).sort().slice(0, 20);
  return new Error(
    `there is no topic ${topic}${names.length > 0 ? `, only ${names.join(", ")}` : ""}; name it in the option topics`,
  );
}
