/** Helpers for the backup tests. */

import assert from "node:assert/strict";
import { backupStatus } from "../../../lib/admin/operations/snapshots.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { fetchedRecords, WireClient } from "../brokers/wire_broker.ts";
import { tryAdmin } from "../processes/admin.ts";
import { until } from "../processes/broker_process.ts";

/** Brings a standby up to date. */
export async function follow(...[args, options]: Parameters<typeof tryAdmin>): Promise<void> {
  const { code, err } = await tryAdmin(`standby ${args} --once`, options);
  assert.equal(code, 0, err);
}

/** Returns the JSON result of a `backup run` that makes a backup, but must say that some records are lacking. */
export async function incompleteBackup(broker: { port: number }) {
  const { code, out } = await tryAdmin("backup run --json", broker);
  assert.equal(code, 1);
  return JSON.parse(out);
}

/** Waits until all acknowledged writes are in the object store. Resolves to a time for `--to-datetime`. */
export async function archived(broker: { port: number }): Promise<string> {
  const sinceMs = Date.now();
  const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: broker.port }], timeoutMs: 60_000 });
  let status: Awaited<ReturnType<typeof backupStatus>> | undefined;
  await until(async () => {
    const askedMs = Date.now();
    status = await backupStatus(client).catch(() => undefined);
    return askedMs - (status?.ageMs ?? Infinity) > sinceMs;
  }, "an increment").catch((cause) => {
    throw new Error(JSON.stringify(status), { cause });
  }).finally(() => client.close());
  const nowMs = Date.now();
  await until(() => Date.now() > nowMs, "the next ms");
  return new Date(nowMs).toISOString();
}

export async function assertRefused(message: RegExp, ...command: Parameters<typeof tryAdmin>): Promise<void> {
  const { code, out, err } = await tryAdmin(...command);
  assert.match(out + err, message);
  assert.notEqual(code, 0);
}

/** Returns the paths of the files below `folder` that match. */
export function pathsIn(folder: string, pattern: RegExp): string[] {
  return entriesOf(folder)
    .flatMap(({ name, isDirectory }) => isDirectory ? pathsIn(`${folder}/${name}`, pattern) : `${folder}/${name}`)
    .filter((path) => pattern.test(path) && !path.endsWith(".tmp")).sort();
}

/** A running broker may just have removed the folder. */
function entriesOf(folder: string): Deno.DirEntry[] {
  try {
    return [...Deno.readDirSync(folder)];
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

/** Returns the values of partition 0 from an offset to its end. Retries like a consumer. */
export async function valuesOf(wire: WireClient, topic: string, offset = 0): Promise<string[]> {
  const values: string[] = [];
  await until(async () => {
    const { errorCode, records, highWatermark } = await wire.fetch(topic, offset, { partitionMaxBytes: 4 << 20 });
    assert.notEqual(errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
    assert.notEqual(errorCode, ErrorCode.CORRUPT_MESSAGE);
    for (const record of fetchedRecords(records)) {
      values.push(new TextDecoder().decode(record.value!).trim());
      offset = record.offset + 1;
    }
    return offset === highWatermark;
  }, `the records of ${topic}`);
  return values;
}

/** Appends a batch for each letter, padded to `bytes`. */
export async function write(wire: WireClient, topic: string, letters: string, bytes = 1): Promise<void> {
  for (const letter of letters) await wire.append(topic, { records: [{ key: "k", value: letter.padEnd(bytes) }] });
}

export function untilLocalFrom(wire: WireClient, topic: string, offset: number): Promise<void> {
  return until(async () => (await wire.listOffset(topic, -4)).offset === offset, `${topic} to be local from ${offset}`);
}

/** Each batch gets a segment of its own, and only the last stays on the volume. */
export const tiered = { "remote.storage.enable": "true", "local.retention.bytes": "1", "segment.bytes": "100" };
