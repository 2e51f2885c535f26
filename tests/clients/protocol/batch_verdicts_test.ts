/**
 * Sends generated batches, valid and flawed, to kaas and to Apache Kafka, with every codec and Produce version. Both must
 * give the same verdict, and store the same offsets and timestamps. `KAAS_TEST_SEED` selects other batches.
 */
import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { addInt64, type Int64 } from "../../../lib/base/int64.ts";
import { produceRequest } from "../../../lib/protocol/messages/produce.ts";
import { checkBatch, Compression, maxTimestamp } from "../../../lib/protocol/records/batch.ts";
import { batchesOf, fetchedRecords, WireClient } from "../../support/brokers/wire_broker.ts";
import { batchFlaws, generateBatch } from "../../support/clients/batch_generator.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { lacksKafka, startBroker, until } from "../../support/processes/broker_process.ts";
import { seeds } from "../../support/seeds.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";

const ignore = lacksKafka("the comparison of batch verdicts");

/** Kafka 4 has no older Produce version. kaas's older ones are compared with this one. */
const KAFKA_MIN_VERSION = 3;
const MAX_TIMESTAMP = -3;
const [firstSeed] = seeds(1);

/** Produces a batch, and returns the verdict and everything that a consumer can see of it. */
async function outcomeOf(wire: WireClient, topic: string, batch: Uint8Array, version: number) {
  const { errorCode, baseOffset } = await wire.produce(topic, batch, { version });
  if (errorCode !== ErrorCode.NONE) return { errorCode };
  const [stored] = batchesOf((await wire.fetch(topic, baseOffset)).records);
  assert.equal(checkBatch(stored, 0), "whole");
  return { errorCode, baseOffset, maxTimestamp: maxTimestamp(stored), records: fetchedRecords(stored) };
}

/** Returns the flaw and codec to send to Kafka. They differ from kaas's where Kafka itself is wrong. */
function referenceFor(flaw: string, compression: Compression, version: number): [string, Compression] {
  // Kafka stores wrong offset deltas if they are uncompressed, and fails internally otherwise. kaas renumbers them.
  if (flaw.startsWith("offset delta")) return ["none", compression];
  // Kafka ignores where a compressed record claims to end, and stores batches that its own consumer cannot read.
  const endsElsewhere = /^record |record length|header count too low/.test(flaw);
  const isCodecAllowed = compression !== Compression.zstd || version >= 7;
  return [flaw, endsElsewhere && isCodecAllowed ? Compression.none : compression];
}

async function compare(kaas: WireClient, kafka: WireClient, topic: string, compression: Compression, start: Int64) {
  const random = new SeededRandom(firstSeed + compression);
  const limitMs = typeof start === "bigint" ? "9223372036854775807" : "3600000";
  for (const wire of [kaas, kafka]) {
    await wire.createTopic(topic, { "message.timestamp.after.max.ms": limitMs, "retention.ms": "-1" });
    await until(async () => (await wire.fetch(topic, 0)).errorCode === ErrorCode.NONE, `${topic} to have a leader`);
  }
  let timestamp = start;
  const { maxVersion } = produceRequest;
  for (let version = typeof start === "bigint" ? maxVersion : 0; version <= maxVersion; version++) {
    for (const flaw of batchFlaws) {
      timestamp = addInt64(timestamp, 1000);
      const seed = random.below(2 ** 31);
      const batchWith = (flaw: string, compression: Compression) =>
        generateBatch(new SeededRandom(seed), { flaw, compression, timestamp }).batch;
      const batch = batchWith(flaw, compression);
      const reference = batchWith(...referenceFor(flaw, compression, version));
      const expected = await outcomeOf(kafka, topic, reference, Math.max(version, KAFKA_MIN_VERSION));
      // Kafka has no error code for a payload that its decoders fail on.
      if (expected.errorCode === ErrorCode.UNKNOWN_SERVER_ERROR) expected.errorCode = ErrorCode.INVALID_RECORD;
      const where = { flaw, version, KAAS_TEST_SEED: firstSeed };
      assert.deepEqual({ ...where, ...await outcomeOf(kaas, topic, batch, version) }, { ...where, ...expected });
      if (expected.records === undefined) continue;
      for (const time of [MAX_TIMESTAMP, random.pick(expected.records).timestamp]) {
        const [ours, theirs] = await Promise.all([kaas, kafka].map((wire) => wire.listOffset(topic, time)));
        assert.deepEqual([where, time, ours.offset, ours.timestamp], [where, time, theirs.offset, theirs.timestamp]);
      }
    }
  }
}

Deno.test("Produce returns the same errors, offsets and timestamps as Apache Kafka", { ignore }, async (test) => {
  await using cleanup = new AsyncDisposableStack();
  const connect = async (apacheKafka: boolean) => {
    const { port } = cleanup.adopt(await startBroker({ apacheKafka }), (broker) => broker.stop());
    return new WireClient(cleanup.use(await RawClient.connect(port)));
  };
  const kaas = await connect(false);
  const kafka = await connect(true);
  for (const [codec, compression] of Object.entries(Compression)) {
    await test.step(codec, () => compare(kaas, kafka, codec, compression, Date.now()));
    await test.step(`${codec}, nanoseconds`, () =>
      compare(kaas, kafka, `${codec}-ns`, compression, 1_766_000_000_123_456_789n));
  }
});
