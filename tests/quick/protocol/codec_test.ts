/**
 * The compiled codecs against the interpreter of the same declarations, over all messages and versions, and their
 * behaviour on bytes that no honest peer sends.
 */

import assert from "node:assert/strict";
import { toInt64 } from "../../../lib/base/int64.ts";
import { decode, decodeIgnoringTrailing, encode, MalformedFrame } from "../../../lib/protocol/codec.ts";
import { MAX_REQUEST_ELEMENTS } from "../../../lib/protocol/compile_decoder.ts";
import { fetchRequest } from "../../../lib/protocol/messages/fetch.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import * as schema from "../../../lib/protocol/schema.ts";
import { Writer } from "../../../lib/protocol/writer.ts";
import { withoutStackTraces } from "../../support/stack_traces.ts";
import { forEachVersion } from "./support/all_messages.ts";
import { interpretDecode, interpretEncode, type UnknownTag } from "./support/interpreter.ts";
import { randomMessage } from "./support/random_message.ts";
import { Seeded } from "./support/seeded.ts";

const VALUES_PER_VERSION = 8;

/** A message of everything the language can say, for what no message of Kafka's has. */
const everything = schema.message(
  { name: "Everything", apiKey: -1, type: "data", versions: "0-2", flexible: "1+" },
  {
    unsigned: schema.uint16(),
    wide: schema.uint32(),
    exact: schema.int64Exact(),
    real: schema.float64(),
    member: schema.struct({
      text: schema.string().nullable(1),
      deep: schema.struct({ flag: schema.bool() }).nullable(),
    }),
    maybe: schema.struct({ id: schema.uuid(), raw: schema.bytes().nullable() }).nullable(1).since(1),
    table: schema.array(schema.array(schema.string())).nullable(2),
    taggedNumber: schema.int32().default(7).tagged(5, 1),
    taggedText: schema.string().nullable(1).default(null).tagged(0, 1),
    taggedList: schema.array(schema.struct({ name: schema.string() })).tagged(200, 1),
    taggedBytes: schema.bytes().tagged(3, 2),
    taggedMaybe: schema.struct({ number: schema.int8() }).nullable(2).default(null).tagged(4, 2),
    taggedStruct: schema.struct({ number: schema.int8(), list: schema.array(schema.int16()) }).tagged(6, 2),
    taggedExact: schema.int64Exact().default(-1).tagged(7, 2),
  },
);

function versions(visit: (message: schema.AnyMessage, version: number) => void): void {
  for (let version = 0; version <= 2; version++) visit(everything, version);
  forEachVersion(visit);
}

function encoded(message: schema.AnyMessage, version: number, value: unknown): Uint8Array {
  const writer = new Writer(64);
  encode(message, version, value, writer);
  const chunks = writer.finish();
  assert.equal(writer.byteLength, chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  return Uint8Array.from(chunks.flatMap((chunk) => [...chunk]));
}

Deno.test("The compiled codecs agree with the reference interpreter for every message and version", () => {
  versions((message, version) => {
    for (let round = 0; round < VALUES_PER_VERSION; round++) {
      const where = `${message.name} v${version}, seed ${round}`;
      const value = randomMessage(message, version, new Seeded(round));
      const bytes = encoded(message, version, value);
      assert.deepEqual(bytes, interpretEncode(message, version, value), where);
      assert.deepEqual(interpretDecode(message, version, bytes), value, where);
      assert.deepEqual(decode(message, version, bytes), value, where);
    }
  });
});

Deno.test("decode() starts at the given offset, also in a subarray", () => {
  const value = { topics: [{ topicId: schema.ZERO_UUID, name: "orders" }] };
  const frame = new Uint8Array([9, 9, 9, ...encoded(metadataRequest, 1, value), 9]);
  const read = decode(metadataRequest, 1, frame.subarray(1, frame.length - 1), 2);
  assert.deepEqual(read.topics, [{ topicId: schema.ZERO_UUID, name: "orders" }]);
});

Deno.test("decode() returns the same properties in the same order for all versions of a message", () => {
  versions((message, version) => {
    const value = randomMessage(message, version, new Seeded(1));
    const read = decode(message, version, encoded(message, version, value)) as object;
    assert.deepEqual(Object.keys(read), message.members.map(({ name }) => name));
  });
});

Deno.test("decode() skips unknown tagged fields at any depth", () => {
  versions((message, version) => {
    if (!message.isFlexible(version)) return;
    const random = new Seeded(version);
    const unknown = (): UnknownTag[] => [{ tag: 1000 + random.below(100000), bytes: random.bytes(random.below(200)) }];
    const value = randomMessage(message, version, random);
    const bytes = interpretEncode(message, version, value, unknown);
    assert.deepEqual(decode(message, version, bytes), value, `${message.name} v${version}`);
  });
});

Deno.test("decode() throws MalformedFrame for a message truncated at any byte", () => {
  using _ = withoutStackTraces();
  versions((message, version) => {
    const value = randomMessage(message, version, new Seeded(3));
    const bytes = encoded(message, version, value);
    for (let length = 0; length < Math.min(bytes.length, 600); length++) {
      assert.throws(() => decode(message, version, bytes.subarray(0, length)), MalformedFrame);
    }
  });
});

Deno.test("decode() throws MalformedFrame for trailing bytes, which decodeIgnoringTrailing() accepts", () => {
  versions((message, version) => {
    const value = randomMessage(message, version, new Seeded(4));
    const bytes = new Uint8Array([...encoded(message, version, value), 0]);
    assert.throws(() => decode(message, version, bytes), MalformedFrame);
    assert.deepEqual(decodeIgnoringTrailing(message, version, bytes), value);
  });
});

Deno.test("decode() of corrupted bytes agrees with the reference interpreter, and throws only MalformedFrame", () => {
  using _ = withoutStackTraces();
  versions((message, version) => {
    const random = new Seeded(5);
    const bytes = encoded(message, version, randomMessage(message, version, random));
    if (bytes.length === 0) return;
    for (let round = 0; round < 30; round++) {
      const changed = bytes.slice();
      for (let left = 1 + random.below(3); left > 0; left--) {
        changed[random.below(Math.min(changed.length, 300))] = random.pick([0, 1, 0x7f, 0x80, 0xff, random.below(256)]);
      }
      let value: unknown;
      try {
        value = decode(message, version, changed);
      } catch (error) {
        assert.ok(error instanceof MalformedFrame, `${message.name} v${version}: ${error}`);
        assert.throws(() => interpretDecode(message, version, changed), `${message.name} v${version}: ${error}`);
        continue;
      }
      assert.deepEqual(value, interpretDecode(message, version, changed), `${message.name} v${version}`);
    }
  });
});

Deno.test("decode() rejects an array length that the remaining bytes cannot hold, before reading elements", () => {
  const counted = (count: number, rest: number) => {
    const bytes = new Uint8Array(4 + rest);
    new DataView(bytes.buffer).setInt32(0, count);
    return bytes;
  };
  // Each topic name takes two bytes at least, so 100 bytes can hold 50.
  for (const count of [51, 1000, 0x7fffffff]) {
    assert.throws(
      () => decode(metadataRequest, 1, counted(count, 100)),
      (error) => error instanceof MalformedFrame && error.position === 4 && /not enough bytes for/.test(error.message),
    );
  }
  assert.throws(() => decode(metadataRequest, 0, counted(-1, 0)), /null in a non-nullable field/);
  // A compact count of 2³²−2.
  const compact = new Uint8Array([0xff, 0xff, 0xff, 0xff, 0x0f, ...new Array(100).fill(0)]);
  assert.throws(
    () => decode(metadataRequest, 9, compact),
    (error) => error instanceof MalformedFrame && error.position === 5,
  );
});

Deno.test("decode() rejects a request with more than MAX_REQUEST_ELEMENTS, before reading them", () => {
  const topics = (count: number) => {
    const writer = new Writer();
    writer.varint(count + 1);
    writer.raw(new Uint8Array(count * 2).map((_, index) => index % 2 === 0 ? 1 : 0));
    writer.raw(new Uint8Array(3));
    return writer.finish()[0];
  };
  assert.equal(decode(metadataRequest, 9, new Uint8Array([...topics(1000), 0])).topics!.length, 1000);
  assert.throws(
    () => decode(metadataRequest, 9, topics(MAX_REQUEST_ELEMENTS + 1)),
    (error) => error instanceof MalformedFrame && error.position === 3 && /too many elements/.test(error.message),
  );
});

Deno.test("Long strings, and partitions of long topic names, weigh more in a request's element limit", () => {
  const decoded = <T>(message: schema.Message<T, unknown>, value: object) => {
    const writer = new Writer();
    encode(message, 4, value, writer);
    return decode(message, 4, writer.finish()[0]);
  };
  const names = (count: number, length: number) =>
    decoded(metadataRequest, { topics: new Array(count).fill({ name: "n".repeat(length) }) });
  assert.equal(names(300, 16_000).topics!.length, 300);
  assert.throws(() => names(300, 16_001), /too many elements/);
  const fetched = (count: number, length: number) => {
    const partitions = new Array(count).fill({ partition: 0, fetchOffset: 0, partitionMaxBytes: 0 });
    return decoded(fetchRequest, { maxWaitMs: 0, minBytes: 0, topics: [{ topic: "n".repeat(length), partitions }] });
  };
  for (const [count, length] of [[200_000, 249], [50_000, 1000], [200, 32_000]]) {
    assert.equal(fetched(count, length).topics[0].partitions.length, count);
    assert.throws(() => fetched(2 * count, length), /too many elements/);
  }
});

Deno.test("decode() rejects invalid UTF-8 that would exceed 32,767 bytes when encoded again", () => {
  const request = (length: number) => Uint8Array.of(0, 0, 0, 1, length >> 8, length, ...new Array(length).fill(0xff));
  assert.equal(decode(metadataRequest, 1, request(10_922)).topics![0].name, "\ufffd".repeat(10_922));
  assert.throws(() => decode(metadataRequest, 1, request(10_923)), MalformedFrame);
});

Deno.test("decode() rejects strings over 32,767 bytes and varints over 32 bits", () => {
  // One topic whose name claims 32,768 bytes, which no string has.
  const long = new Uint8Array([2, 0x81, 0x80, 0x02, ...new Array(40000).fill(65)]);
  assert.throws(() => decode(metadataRequest, 9, long), /string too long: 32768 bytes/);
  assert.throws(() => decode(metadataRequest, 9, new Uint8Array([0xff, 0xff, 0xff, 0xff, 0x1f])), /varint/);
  assert.throws(() => decode(metadataRequest, 9, new Uint8Array([0xff, 0xff, 0xff, 0xff, 0xff, 1])), /varint/);
});

Deno.test("decode() rejects a tagged field whose declared size is wrong", () => {
  const tagged = schema.message(
    { name: "Tagged", apiKey: -1, type: "data", versions: "1", flexible: "1+" },
    { number: schema.int32().default(7).tagged(5, 1) },
  );
  assert.deepEqual(decode(tagged, 1, new Uint8Array([0])), { number: 7 });
  assert.deepEqual(decode(tagged, 1, new Uint8Array([1, 5, 4, 0, 0, 0, 9])), { number: 9 });
  assert.throws(() => decode(tagged, 1, new Uint8Array([1, 5, 5, 0, 0, 0, 9, 0])), /does not match its length/);
  assert.throws(() => decode(tagged, 1, new Uint8Array([1, 9, 5, 0])), /claims 5 bytes/);
});

Deno.test("A 64-bit number beyond 2⁵³ reads as ±2⁵³, and exactly where the schema says so", () => {
  const both = schema.message(
    { name: "Both", apiKey: -1, type: "data", versions: "0", flexible: "none" },
    { safe: schema.int64(), exact: schema.int64Exact() },
  );
  const bytes = new Uint8Array(16);
  const view = new DataView(bytes.buffer);
  for (const value of [2n ** 63n - 1n, -(2n ** 63n), 2n ** 53n, 2n ** 53n - 1n, -(2n ** 53n), 1n - 2n ** 53n, -1n]) {
    view.setBigInt64(0, value);
    view.setBigInt64(8, value);
    const bound = 2n ** 53n;
    const nearest = value > bound ? bound : value < -bound ? -bound : value;
    assert.deepEqual(decode(both, 0, bytes), { safe: Number(nearest), exact: toInt64(value) });
  }
});

Deno.test("encode() writes the default for an omitted field", () => {
  const full = decode(
    fetchRequest,
    17,
    encoded(fetchRequest, 17, { maxWaitMs: 1, minBytes: 2, topics: [], forgottenTopicsData: [] }),
  );
  assert.deepEqual(full, {
    clusterId: null,
    replicaId: -1,
    replicaState: { replicaId: -1, replicaEpoch: -1 },
    maxWaitMs: 1,
    minBytes: 2,
    maxBytes: 0x7fffffff,
    isolationLevel: 0,
    sessionId: 0,
    sessionEpoch: -1,
    topics: [],
    forgottenTopicsData: [],
    rackId: "",
  });
});

Deno.test("encode() writes null as an empty string in versions where the field is not nullable", () => {
  const topic = { errorCode: 100, name: null, topicId: schema.ZERO_UUID, partitions: [] };
  const value = { throttleTimeMs: 0, brokers: [], clusterId: null, topics: [topic], errorCode: 0 };
  assert.equal(decode(metadataResponse, 11, encoded(metadataResponse, 11, value)).topics[0].name, "");
  assert.equal(decode(metadataResponse, 0, encoded(metadataResponse, 0, value)).topics[0].name, "");
  assert.equal(decode(metadataResponse, 12, encoded(metadataResponse, 12, value)).topics[0].name, null);
});

Deno.test("encode() and decode() throw AssertionError for a version that the message does not have", () => {
  assert.throws(() => decode(metadataRequest, 14, new Uint8Array(0)), { name: "AssertionError" });
  assert.throws(
    () => encode(metadataRequest, -1, { topics: null, includeTopicAuthorizedOperations: false }, new Writer()),
    {
      name: "AssertionError",
    },
  );
});

Deno.test("decode() returns records as a view into the frame, and other bytes as a copy", () => {
  const both = schema.message(
    { name: "Both", apiKey: -1, type: "data", versions: "0", flexible: "none" },
    { records: schema.records(), bytes: schema.bytes() },
  );
  const frame = new Uint8Array([0, 0, 0, 1, 11, 0, 0, 0, 1, 22]);
  const value = decode(both, 0, frame);
  frame.fill(0);
  assert.deepEqual([...value.records], [0]);
  assert.deepEqual([...value.bytes], [22]);
});
