/** Makes the damaged and the foreign versions of a file. */

import * as batches from "../../../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../../../lib/protocol/records/concatenate.ts";
import { crc32c } from "../../../../../lib/protocol/records/crc32c.ts";
import { type BatchRecord, buildBatch, recordsOf } from "../../../../../lib/protocol/records/record.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { intactBatches } from "./partition_files.ts";

export type Flaw = "empty" | "shorten" | "flip" | "flip twice" | "foreign" | "foreign of equal size";

/** Positions in a batch. The CRC covers all that follows it. */
const LENGTH_END = 12;
const CRC_AT = 17;
const CRC_END = 21;

export function flawed(bytes: Uint8Array, flaw: Flaw, random: SeededRandom): Uint8Array {
  const copy = bytes.slice();
  const starts = intactBatches(bytes).map(({ position }) => position);
  const batchAt = (start: number) => copy.subarray(start, start + batches.sizeInBytes(copy, start));
  const flip = (position: number) => {
    // No evidence: no CRC covers a base offset, and next to a gap the neighbors cannot tell a small error in it either.
    const isBaseOffset = starts.some((start) => start + 4 <= position && position < start + 8);
    copy[isBaseOffset ? position - 4 : position] ^= 1 << random.below(8);
  };
  if (flaw === "empty") return copy.slice(0, 0);
  if (flaw === "shorten") {
    return copy.slice(0, random.chance(0.5) ? random.below(copy.length) : random.pick([0, ...starts]));
  }
  if (flaw === "foreign") return concatenate(starts.map(batchAt).map(foreignBatch));
  if (flaw === "foreign of equal size") starts.map(batchAt).forEach(makeForeign);
  else if (flaw === "flip" || starts.length === 0) flip(random.below(copy.length));
  else {
    const start = random.pick(starts);
    const { length } = batchAt(start);
    flip(start + random.pick([LENGTH_END - 2, LENGTH_END - 1, random.below(length)]));
    flip(start + random.below(length));
  }
  return copy;
}

/** Returns a batch of another partition with the same offsets. */
function foreignBatch(batch: Uint8Array): Uint8Array {
  const length = batches.nextOffset(batch) - batches.baseOffset(batch);
  const records = Array.from({ length }, () => ({ key: "other", value: "of another partition" }));
  const foreign = buildBatch({ records, timestamp: batches.maxTimestamp(batch) });
  batches.setBaseOffset(foreign, 0, batches.baseOffset(batch));
  foreign.set(batch.subarray(LENGTH_END, LENGTH_END + 4), LENGTH_END);
  return foreign;
}

/** Changes the IDs of a batch's records in place, and keeps its CRC valid. */
function makeForeign(batch: Uint8Array): void {
  if (batches.isControl(batch)) return;
  for (const { value, headers } of recordsOf(batch) as BatchRecord[]) {
    (value ?? headers[0].value!)[0] = "x".charCodeAt(0);
  }
  new DataView(batch.buffer, batch.byteOffset).setUint32(CRC_AT, crc32c(batch.subarray(CRC_END)));
}
