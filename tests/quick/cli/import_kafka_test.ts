/** Imports of folders that a healthy single Kafka does not write: lagging replicas, damage, and wide gaps. */

import assert from "node:assert/strict";
import { importFolders } from "../../../lib/admin/import_kafka/from_folders/import_folders.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { startBroker } from "../../../lib/broker/start_broker.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { baseOffset, nextOffset, recordsCount } from "../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../lib/protocol/records/concatenate.ts";
import { type BatchInput, buildBatch } from "../../../lib/protocol/records/record.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../support/brokers/cluster_state.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { type Ran, run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { HookedDisk } from "../storage/support.ts";

/** For each broker, by partition and base offset, the pieces of its segments. */
type Cluster = readonly Record<string, Record<number, Uint8Array[]>>[];

function batch(baseOffset: number, more: Partial<BatchInput> = {}): Uint8Array {
  return buildBatch({ baseOffset, leaderEpoch: 0, timestamp: 1000, records: [{ value: "v" }], ...more });
}

/** Replaces the broker's data folder with an import of the cluster. `files` are added to the brokers' folders. */
async function importInto(wire: WireBroker, cluster: Cluster, files: Record<string, string>[] = []): Promise<Ran> {
  using folders = new DisposableStack();
  const sources = cluster.map((partitions, id) => {
    const folder = folders.use(temporaryFolder()).path;
    Deno.writeTextFileSync(`${folder}/meta.properties`, `broker.id=${id}\ncluster.id=old`);
    for (const [name, segments] of Object.entries(partitions)) {
      Deno.mkdirSync(`${folder}/${name}`);
      for (const [base, pieces] of Object.entries(segments)) {
        Deno.writeFileSync(`${folder}/${name}/${base.padStart(20, "0")}.log`, concatenate(pieces));
      }
    }
    for (const [name, text] of Object.entries(files[id] ?? {})) Deno.writeTextFileSync(`${folder}/${name}`, text);
    return folder;
  });
  const into = (folder: string) => run(["admin", "import-kafka", ...sources, "--unclean", "--data", folder]);
  assert.match((await into(wire.folder)).err, /is not empty/);
  assert.match((await into(`${sources[0]}/new`)).err, /is in Kafka's folder/);
  let ran!: Ran;
  await wire.restart(async () => {
    await Deno.remove(wire.folder, { recursive: true });
    ran = await into(wire.folder);
  });
  return ran;
}

/** Reads partition 0 to its end, as a consumer does, and returns the offsets of its records. */
async function offsetsOf(wire: WireBroker, topic: string): Promise<number[]> {
  const offsets: number[] = [];
  for (let next = 0;;) {
    const { errorCode, records, highWatermark } = await wire.fetch(topic, next);
    assert.equal(errorCode, 0);
    if (next === highWatermark) return offsets;
    assert.ok(records !== null && nextOffset(records) > next, `stuck at ${next}`);
    if (recordsCount(records) > 0) offsets.push(baseOffset(records));
    next = nextOffset(records);
  }
}

Deno.test("A log directory import picks the newest replica, and preserves offsets across large gaps", async () => {
  await using wire = await WireBroker.start();
  const far = 2 ** 32 + 5;
  const { code, out, err } = await importInto(wire, [{
    "lagging-0": { 0: [batch(0)] },
    "diverged-0": { 0: [batch(0), batch(1), batch(2)] },
    "gaps-0": {
      0: [batch(2), batch(4, { leaderEpoch: 3 })],
      10: [],
      20: [batch(23)],
      [far]: [batch(far)],
      [far + 9]: [],
    },
    "expired-0": { 70: [] },
  }, {
    "lagging-0": { 0: [batch(0), batch(1), batch(2).subarray(0, 40)] },
    "diverged-0": { 0: [batch(0), batch(1, { leaderEpoch: 1 }), new Uint8Array(500)] },
  }]);
  assert.equal(code, 0, out + err);
  assert.match(out, /no metadata log[^]*ends in 40 bytes/);
  for (const topic of ["lagging", "diverged"]) assert.deepEqual(await offsetsOf(wire, topic), [0, 1]);
  assert.deepEqual(await offsetsOf(wire, "gaps"), [2, 4, 23, far]);
  assert.equal(await wire.append("gaps", batch(0)), far + 9);
  assert.equal(await wire.append("expired", batch(0)), 70);
  assert.equal((await run(["admin", "inspect-partition", "gaps/0", "--verify", "--data", wire.folder])).code, 0);
});

Deno.test("A log directory import skips and names damaged, pre-0.11 and incomplete topics", async () => {
  await using wire = await WireBroker.start();
  const { code, out } = await importInto(wire, [{
    "damaged-0": { 0: [batch(0).with(66, 0xff), batch(1)] },
    "old-0": { 0: [batch(0).with(16, 1)] },
    "partial-1": { 0: [batch(0)] },
    "whole-0": { 0: [batch(0)] },
  }]);
  assert.equal(code, 1);
  for (const line of [/^damaged .* at byte 0/m, /^old .* before Kafka 0\.11/m, /^partial .* partition 0/m]) {
    assert.match(out, line);
  }
  assert.equal(wire.broker.topicCount, 1);
});

Deno.test("A log directory import exits with 1 if there is evidence of missing records", async () => {
  await using wire = await WireBroker.start();
  const { code, out } = await importInto(wire, [
    { "rotten-0": { 0: [batch(0), batch(1).with(66, 0xff)] }, "short-0": { 0: [batch(0)] }, "twice-0": { 0: [] } },
    { "twice-0": { 0: [batch(0)] } },
  ], [
    {
      ".kafka_cleanshutdown": "",
      "replication-offset-checkpoint": "0\n1\nshort 0 5\n",
      "twice-0/partition.metadata": "topic_id: new",
    },
    { "meta.properties": "version=1\nnode.id=1", "twice-0/partition.metadata": "topic_id: old" },
  ]);
  assert.equal(code, 1);
  for (const line of [/^rotten was not/m, /short-0 ends at offset 1, .* 5/, /^twice .* topic IDs/m, /add the folder/]) {
    assert.match(out, line);
  }
  const stale = await importInto(wire, [{ "__cluster_metadata-0": { 0: [] }, "newer-0": { 0: [batch(0)] } }]);
  assert.equal(stale.code, 1);
  assert.match(stale.out, /newer-0 was not imported/);
});

Deno.test("A log directory import uses another replica if one is damaged or starts at a later offset", async () => {
  await using wire = await WireBroker.start();
  const whole = { 0: [batch(0)], 1: [batch(1)] };
  const broken = batch(0).with(66, 0xff);
  const { out } = await importInto(wire, [
    { "early-0": { ...whole, 0: [broken] }, "late-0": { 0: [broken, batch(1)] }, "trimmed-0": { 1: [batch(1)] } },
    { "early-0": whole, "late-0": whole, "trimmed-0": whole },
  ]);
  assert.deepEqual(out.match(/^\w+(?=-0 is from another replica)/gm), ["late", "early"]);
  for (const topic of ["early", "late", "trimmed"]) assert.deepEqual(await offsetsOf(wire, topic), [0, 1]);
});

Deno.test("An import completes a commit that Kafka had decided, and aborts other open transactions", async () => {
  await using wire = await WireBroker.start();
  // Version 0 of the state of producer 7: PrepareCommit.
  const value = new Uint8Array(37).with(9, 7).with(16, 2);
  const open = (offset: number, producerId: number) =>
    batch(offset, { producerId, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  await importInto(wire, [{
    "__transaction_state-0": { 0: [batch(0, { records: [{ key: Uint8Array.of(0, 0, 0, 1, 120), value }] })] },
    "t-0": { 0: [open(0, 7), open(1, 8)] },
  }]);
  const { lastStableOffset, abortedTransactions } = await wire.fetch("t", 0, { isolationLevel: 1 });
  assert.deepEqual([lastStableOffset, abortedTransactions], [4, [{ producerId: 8, firstOffset: 1 }]]);
});

const NO_SOURCES = { sources: [], allowsUnclean: false, mayServeOpenly: false };

Deno.test("No broker starts on an import that was interrupted", async () => {
  using folder = temporaryFolder();
  const onStart = () => assert.fail("interrupted");
  const state = stateOptions({ disk: realDisk, clock: systemClock, dataFolder: folder.path });
  await assert.rejects(importFolders({ ...state, ...NO_SOURCES, onStart }), /interrupted/);
  const config = BrokerConfig.of({ "log.dir": folder.path, listeners: "A://127.0.0.1:0" });
  await assert.rejects(startBroker(config, silentLogger), /has not finished/);
});

Deno.test("A log directory import fails and adds no file if a broker starts on the data folder meanwhile", async () => {
  using temporary = temporaryFolder();
  const folder = temporary.path;
  const disk = new HookedDisk();
  disk.hook = (operation) =>
    operation === "makeFolder" ? Deno.mkdir(`${folder}/__cluster`, { recursive: true }) : undefined;
  const state = stateOptions({ disk, clock: systemClock, dataFolder: folder });
  await assert.rejects(importFolders({ ...state, ...NO_SOURCES, onStart: () => () => {} }), /is not empty/);
  assert.deepEqual([...Deno.readDirSync(folder)].map(({ name }) => name), ["__cluster"]);
});
