/** Erases records with the requests of `kaas erase`, and searches files for what should be gone. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { checkBatch, HEADER_BYTES, MAGIC, sizeInBytes } from "../../../lib/protocol/records/batch.ts";
import { openRecords, RecordCursor } from "../../../lib/protocol/records/record.ts";
import { pathsIn } from "../backup/support.ts";
import type { WireClient } from "../brokers/wire_broker.ts";
import { asItIs, operate, tryOperation } from "./operations.ts";

/** Resolves to the last answer of the partition's leader. */
export async function tryErase({ client }: WireClient, topic: string, offsets: number[], more = {}) {
  for (;;) {
    const request = { topic, partition: 0, offsets, ...more };
    const reply = await tryOperation(client, "EraseRecords", request, await asItIs(client, topic));
    if (reply.errorCode !== ErrorCode.NOT_LEADER_OR_FOLLOWER) return { ...reply, ...reply.result };
  }
}

/** Resolves to the erased offsets. */
export async function erase(wire: WireClient, topic: string, offsets: number[], more = {}) {
  const reply = await tryErase(wire, topic, offsets, more);
  assert.equal(reply.errorMessage, null);
  await operate(wire.client, "FinishErasure", { topic });
  return reply.offsets;
}

/** Returns the files below a folder that have a text, as it is or inside a compressed batch at any position. */
export function filesWith(text: string, folder: string): string[] {
  return pathsIn(folder, /./).filter((path) => {
    const bytes = contentOf(path);
    for (let at = 0; at + HEADER_BYTES <= bytes.length; at++) {
      if (bytes[at + 16] !== MAGIC || checkBatch(bytes, at) !== "whole") continue;
      const records = openRecords(bytes.subarray(at, at + sizeInBytes(bytes, at)), 0);
      if (records instanceof RecordCursor && Buffer.from(records.bytes).includes(text)) return true;
    }
    return Buffer.from(bytes).includes(text);
  });
}

function contentOf(path: string): Uint8Array {
  try {
    return Deno.readFileSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return new Uint8Array(0);
    throw error;
  }
}
