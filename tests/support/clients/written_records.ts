/** Follows and checks the `write` command of a real client. */

import assert from "node:assert/strict";
import { type ClientEvent, ClientProcess, type Running } from "../processes/client_process.ts";
import { allEnded, committed } from "./read_committed.ts";

type Consumed = { records: [offset: number, key: string][]; position: number };

/** Waits for a new event `name` from each command. Rejects if a command ends first. */
export async function goesOn(commands: readonly Running<unknown>[], name: ClientEvent["event"]): Promise<void> {
  await Promise.all(commands.map(({ events, until }) => {
    const seen = events.length;
    return until((event) => event.event === name && events.indexOf(event, seen) >= 0);
  }));
}

/**
 * Asserts that each record is in its partition once, at its acknowledged offset (null: at any offset). Only a
 * non-idempotent producer's records may be reordered, because it has several requests in flight.
 * @param options.settings the consumer's settings
 * @param options.wasCutOff whether unacknowledged records may follow
 */
export async function verifyLog(
  client: ClientProcess,
  topic: string,
  offsets: readonly (readonly (number | null)[])[],
  { settings = {}, wasCutOff = false } = {},
): Promise<void> {
  const config = { ...settings, ...committed };
  for (const [partition, acknowledged] of offsets.entries()) {
    await allEnded(client, topic, partition, settings);
    const { offset: end } = await client.start<{ offset: number }>("offset", {
      topic,
      partition,
      at: "latest",
      config,
    })
      .result;
    const { records: all, position } = await client.start<Consumed>("consume", {
      topic,
      partition,
      from: 0,
      keysOnly: true,
      config,
      untilPosition: end,
      timeoutMs: 120_000,
    }).result;
    const records = wasCutOff ? all.slice(0, acknowledged.length) : all;
    const keys = records.map(([, key]) => Number(key));
    const inOrder = topic === "plain" ? keys.toSorted((a, b) => a - b) : keys;
    assert.deepEqual(inOrder, acknowledged.map((_, i) => i), `${topic}/${partition}, read to ${position} of ${end}`);
    for (const [offset, key] of records) {
      const expected = acknowledged[Number(key)];
      if (expected !== null) assert.equal(offset, expected, `record ${key} of ${topic}/${partition}`);
    }
  }
}
