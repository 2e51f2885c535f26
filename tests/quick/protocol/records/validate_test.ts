import assert from "node:assert/strict";
import { ErrorCode, errorName } from "../../../../lib/base/errors.ts";
import {
  Compression,
  HEADER_BYTES,
  sealCrc,
  writeInt16,
  writeInt32,
  writeInt64,
} from "../../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../../lib/protocol/records/concatenate.ts";
import { buildBatch, type RecordInput } from "../../../../lib/protocol/records/record.ts";
import { type ProduceRules, validateProduced } from "../../../../lib/protocol/records/validate.ts";
import { generateBatch, recordFlaws } from "../../../support/clients/batch_generator.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { damaged, javaBatch, produceRules as rules, seeded } from "./golden.ts";

const { nowMs } = rules;
const kinds = ["none", "gzip", "snappy", "lz4", "zstd"] as const;

/** A good batch changed by `change`, with a right CRC again. */
function changed(change: (batch: Uint8Array) => void): Uint8Array {
  const batch = javaBatch("v2 transactional");
  change(batch);
  sealCrc(batch);
  return batch;
}

/** Like {@link changed}, for changes after which no CRC can be computed. */
function unsealed(change: (batch: Uint8Array) => void): Uint8Array {
  const batch = javaBatch("v2 none");
  change(batch);
  return batch;
}

function refusal(records: Uint8Array | null, overrides: Partial<ProduceRules> = {}) {
  const outcome = validateProduced(records, { ...rules, ...overrides });
  assert.equal(outcome.kind, "refused");
  assert.ok(outcome.kind === "refused");
  return outcome;
}

function assertRefused(records: Uint8Array | null, code: number, overrides: Partial<ProduceRules> = {}) {
  assert.equal(errorName(refusal(records, overrides).errorCode), errorName(code));
}

function assertValid(records: Uint8Array, overrides: Partial<ProduceRules> = {}) {
  const outcome = validateProduced(records, { ...rules, ...overrides });
  assert.equal(outcome.kind, "valid", outcome.kind === "refused" ? outcome.message : "");
}

for (const name of kinds) {
  Deno.test(`validateProduced accepts the Java producer's batch unchanged (${name})`, () => {
    const batch = javaBatch(`v2 ${name}`);
    assert.deepEqual(validateProduced(batch, rules), { kind: "valid", batch });
  });
}

Deno.test("validateProduced returns INVALID_RECORD for null or empty records", () => {
  assertRefused(null, ErrorCode.INVALID_RECORD);
  assertRefused(new Uint8Array(0), ErrorCode.INVALID_RECORD);
});

Deno.test("validateProduced returns INVALID_RECORD for two batches", () => {
  assertRefused(concatenate([javaBatch("v2 none"), javaBatch("v2 gzip")]), ErrorCode.INVALID_RECORD);
  assertRefused(concatenate([javaBatch("v2 none"), javaBatch("v1 none")]), ErrorCode.INVALID_RECORD);
});

Deno.test("validateProduced drops an incomplete batch after the first one", () => {
  const batch = javaBatch("v2 none");
  for (const rest of [Uint8Array.of(1), new Uint8Array(11), javaBatch("v2 gzip").subarray(0, 80)]) {
    assert.deepEqual(validateProduced(concatenate([batch, rest]), rules), { kind: "valid", batch });
  }
  assertRefused(concatenate([batch, new Uint8Array(12)]), ErrorCode.CORRUPT_MESSAGE);
});

Deno.test("validateProduced returns INVALID_RECORD for magic 0 and 1", () => {
  assertRefused(javaBatch("v0 none"), ErrorCode.INVALID_RECORD);
  assertRefused(javaBatch("v1 gzip"), ErrorCode.INVALID_RECORD);
});

Deno.test("validateProduced returns CORRUPT_MESSAGE for an unknown magic", () => {
  for (const magic of [3, 127, 128, 255]) {
    assertRefused(changed((batch) => batch[16] = magic), ErrorCode.CORRUPT_MESSAGE);
  }
});

Deno.test("validateProduced returns CORRUPT_MESSAGE if any byte of the records fails the CRC", () => {
  const good = javaBatch("v2 none");
  for (let at = HEADER_BYTES; at < good.length; at++) {
    const batch = good.slice();
    batch[at] ^= 1;
    assertRefused(batch, ErrorCode.CORRUPT_MESSAGE);
  }
});
Deno.test("validateProduced returns INVALID_RECORD for a record count that the batch cannot hold", () => {
  for (const [kind, count] of [["none", 1_000_000], ["gzip", 2 ** 31 - 1]] as const) {
    const batch = changed((batch) => {
      writeInt16(batch, 21, Compression[kind]);
      writeInt32(batch, 23, count - 1);
      writeInt32(batch, 57, count);
    });
    assertRefused(batch, ErrorCode.INVALID_RECORD);
  }
});

Deno.test("validateProduced accepts any base offset and leader epoch", () => {
  assertValid(changed((batch) => writeInt64(batch, 0, 999)));
  assertValid(changed((batch) => writeInt64(batch, 0, -5)));
  assertValid(changed((batch) => writeInt32(batch, 12, 7)));
});

Deno.test("validateProduced rejects a batch length that is negative, too small or beyond the buffer", () => {
  for (const length of [-1, -2147483648, 0, 1]) {
    assertRefused(unsealed((batch) => writeInt32(batch, 8, length)), ErrorCode.CORRUPT_MESSAGE);
  }
  for (const length of [2, 30, 48]) {
    assertRefused(unsealed((batch) => writeInt32(batch, 8, length)), ErrorCode.CORRUPT_MESSAGE);
  }
  for (const extra of [1, 100, 2147483647 - 200]) {
    const batch = javaBatch("v2 none");
    writeInt32(batch, 8, batch.length - 12 + extra);
    assertRefused(batch, ErrorCode.INVALID_RECORD);
  }
});

Deno.test("validateProduced accepts max.message.bytes, and returns MESSAGE_TOO_LARGE for one byte more", () => {
  const batch = javaBatch("v2 none");
  assertValid(batch, { maxMessageBytes: batch.length });
  assertRefused(batch, ErrorCode.MESSAGE_TOO_LARGE, { maxMessageBytes: batch.length - 1 });
});

Deno.test("zstd is unsupported before Produce v7", () => {
  assertRefused(javaBatch("v2 zstd"), ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, { apiVersion: 6 });
  assertRefused(javaBatch("v2 zstd"), ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, { apiVersion: 3 });
  assertValid(javaBatch("v2 zstd"), { apiVersion: 7 });
  assertValid(javaBatch("v2 lz4"), { apiVersion: 3 });
});

Deno.test("validateProduced returns UNSUPPORTED_COMPRESSION_TYPE for compression types 5 to 7", () => {
  for (const kind of [5, 6, 7]) {
    assertRefused(changed((batch) => batch[22] |= kind), ErrorCode.UNSUPPORTED_COMPRESSION_TYPE);
  }
});

Deno.test("validateProduced returns INVALID_RECORD if the record count does not match the last offset delta", () => {
  for (const count of [0, -1, 3, 5, 2147483647]) {
    assertRefused(changed((batch) => writeInt32(batch, 57, count)), ErrorCode.INVALID_RECORD);
  }
  for (const delta of [-1, 0, 2, 4, 2147483647]) {
    assertRefused(changed((batch) => writeInt32(batch, 23, delta)), ErrorCode.INVALID_RECORD);
  }
});

Deno.test("validateProduced returns INVALID_RECORD for a control batch", () => {
  assertRefused(javaBatch("v2 marker commit"), ErrorCode.INVALID_RECORD);
  assertRefused(changed((batch) => batch[22] |= 0x20), ErrorCode.INVALID_RECORD);
});

Deno.test("validateProduced rejects a transactional batch with a negative producer ID, epoch or sequence", () => {
  assertValid(javaBatch("v2 transactional"));
  assertRefused(changed((batch) => writeInt32(batch, 53, -1)), ErrorCode.INVALID_RECORD);
  assertRefused(changed((batch) => writeInt16(batch, 51, -2)), ErrorCode.INVALID_PRODUCER_EPOCH);
  assertRefused(changed((batch) => writeInt64(batch, 43, -2)), ErrorCode.INVALID_RECORD);
  assertRefused(changed((batch) => writeInt64(batch, 43, -1)), ErrorCode.INVALID_RECORD);
});

const hour = 3_600_000;
const at = (...offsetsMs: number[]): RecordInput[] => offsetsMs.map((ms) => ({ timestamp: nowMs + ms, value: "v" }));

for (const name of kinds) {
  Deno.test(`validateProduced lists records too far in the future with INVALID_TIMESTAMP (${name})`, () => {
    const compression = Compression[name];
    assertValid(buildBatch({ records: at(0, hour, -hour), compression }));
    const outcome = refusal(buildBatch({ records: at(0, hour + 1, -5, 2 * hour), compression }));
    assert.equal(outcome.errorCode, ErrorCode.INVALID_TIMESTAMP);
    assert.deepEqual(outcome.recordErrors.map((error) => error.batchIndex), [1, 3]);
    assert.match(outcome.recordErrors[0].message, new RegExp(`Timestamp ${nowMs + hour + 1} of message with offset 1`));
  });

  Deno.test(`validateProduced lists records too far in the past with INVALID_TIMESTAMP (${name})`, () => {
    const limits = { timestampBeforeMaxMs: hour };
    const compression = Compression[name];
    assertValid(buildBatch({ records: at(0, -hour), compression }), limits);
    const outcome = refusal(buildBatch({ records: at(0, -hour - 1, 5), compression }), limits);
    assert.equal(outcome.errorCode, ErrorCode.INVALID_TIMESTAMP);
    assert.deepEqual(outcome.recordErrors.map((error) => error.batchIndex), [1]);
  });
}

Deno.test("validateProduced applies no timestamp limit to records without a timestamp", () => {
  assertValid(buildBatch({ records: [{ value: "a" }, { value: "b" }] }), { timestampBeforeMaxMs: 1 });
});

Deno.test("validateProduced applies no timestamp limit if it is Long.MAX_VALUE, or with LogAppendTime", () => {
  const old = buildBatch({ records: [{ timestamp: 0 }] });
  const future = buildBatch({ records: [{ timestamp: nowMs * 3 }] });
  assertValid(old, { timestampBeforeMaxMs: 2 ** 63 });
  assertValid(future, { timestampAfterMaxMs: 2 ** 63 });
  assertValid(old, { timestampBeforeMaxMs: 1, timestampType: "logAppendTime" });
  assertValid(future, { timestampType: "logAppendTime" });
});

for (const name of kinds) {
  const compression = Compression[name];
  const records = at(-5, 7, 2);
  const right = { kind: "valid", batch: buildBatch({ records, compression }) };

  Deno.test(`validateProduced recomputes the max timestamp, and checks the records' own timestamps (${name})`, () => {
    for (const maxTimestamp of [-1, 0, nowMs, nowMs * 2]) {
      assert.deepEqual(validateProduced(buildBatch({ records, compression, maxTimestamp }), rules), right);
      assertRefused(buildBatch({ records: at(0, 7_200_000), compression, maxTimestamp }), ErrorCode.INVALID_TIMESTAMP);
    }
  });

  Deno.test(`validateProduced corrects offset deltas, and clears broker-only attributes (${name})`, () => {
    for (const deltas of [[0, 0, 0], [2, 1, 0], [0, 1, 300], [-1, 0, 1]]) {
      const wrong = records.map((record, index) => ({ ...record, offsetDelta: deltas[index] }));
      assert.deepEqual(validateProduced(buildBatch({ records: wrong, compression, lastOffsetDelta: 2 }), rules), right);
    }
    const flagged = buildBatch({ records, compression, hasDeleteHorizon: true, timestampType: "logAppendTime" });
    assert.deepEqual(validateProduced(flagged, rules), right);
  });

  Deno.test(`validateProduced returns INVALID_RECORD with the index of a malformed record (${name})`, () => {
    const random = new SeededRandom(compression);
    for (const flaw of recordFlaws) {
      const { batch, flawedIndex } = generateBatch(random, { flaw, compression, timestamp: nowMs });
      const { errorCode, recordErrors } = refusal(batch);
      assert.deepEqual([errorCode, recordErrors[0].batchIndex], [ErrorCode.INVALID_RECORD, flawedIndex], flaw);
    }
  });
}

Deno.test("validateProduced rejects a batch whose corrected offset deltas exceed the decompressed size limit", () => {
  const records = Array.from({ length: 100 }, () => ({ value: "x", timestamp: nowMs, offsetDelta: 0 }));
  const unpackedBytes = buildBatch({ records, lastOffsetDelta: 99 }).length - HEADER_BYTES;
  const kindWithin = (limit: number) =>
    validateProduced(buildBatch({ records, compression: 1, lastOffsetDelta: 99 }), rules, limit).kind;
  assert.deepEqual([kindWithin(unpackedBytes), kindWithin(unpackedBytes + 36)], ["refused", "valid"]);
});

Deno.test("validateProduced returns INVALID_RECORD for a producer ID of 2^53", () => {
  assertRefused(
    buildBatch({ records: at(0), producerId: 2 ** 53, producerEpoch: 0, baseSequence: 0 }),
    ErrorCode.INVALID_RECORD,
  );
});

for (const name of kinds) {
  Deno.test(`A compacted topic refuses the whole batch and names the records without key (${name})`, () => {
    const outcome = refusal(javaBatch(`v2 ${name}`), { requiresKeys: true });
    assert.equal(outcome.errorCode, ErrorCode.INVALID_RECORD);
    assert.deepEqual(outcome.recordErrors.map((error) => error.batchIndex), [1]);
    assert.match(outcome.recordErrors[0].message, /Compacted topic cannot accept message without key .* topic-0/);
    const keyed = buildBatch({ records: [{ key: "" }, { key: "k" }], compression: Compression[name] });
    assertValid(keyed, { requiresKeys: true });
  });
}

Deno.test("validateProduced returns INVALID_RECORD for records that cannot be parsed or decompressed", () => {
  const broken = changed((batch) => batch[61] = 0xff);
  assertRefused(broken, ErrorCode.INVALID_RECORD);
  const notGzip = changed((batch) => batch[22] |= Compression.gzip);
  assertRefused(notGzip, ErrorCode.INVALID_RECORD);
});

Deno.test("validateProduced returns INVALID_RECORD for a batch that decompresses to more than the limit", () => {
  const bomb = buildBatch({ records: [{ key: "k", value: new Uint8Array(500_000) }], compression: Compression.zstd });
  assertValid(bomb, { requiresKeys: true });
  const outcome = validateProduced(bomb, { ...rules, requiresKeys: true }, 400_000);
  assert.ok(outcome.kind === "refused");
  assert.equal(errorName(outcome.errorCode), errorName(ErrorCode.INVALID_RECORD));
});

Deno.test("validateProduced returns 1,000 record errors at most", () => {
  const records = Array.from({ length: 5000 }, () => ({ value: "" }));
  assert.equal(refusal(buildBatch({ records }), { requiresKeys: true }).recordErrors.length, 1000);
});

Deno.test("validateProduced never throws, whatever the bytes", () => {
  const random = seeded(41);
  for (const name of kinds) {
    for (const broken of damaged(javaBatch(`v2 ${name}`), random, 2000)) {
      // With a right CRC the damage reaches everything behind that check.
      if (broken.length > HEADER_BYTES && random() < 0.8) {
        writeInt32(broken, 8, broken.length - 12);
        sealCrc(broken);
      }
      const outcome = validateProduced(broken, { ...rules, requiresKeys: true, timestampBeforeMaxMs: hour });
      assert.ok(outcome.kind === "valid" || outcome.errorCode > 0);
    }
  }
});

Deno.test("max.decompressed.message.bytes limits the records of compressed batches only", () => {
  assertValid(javaBatch("v2 none"), { maxRecordBytes: 7 });
  assertValid(javaBatch("v2 gzip"), { maxRecordBytes: javaBatch("v2 none").length });
  assertRefused(javaBatch("v2 gzip"), ErrorCode.INVALID_RECORD, { maxRecordBytes: 7 });
});
