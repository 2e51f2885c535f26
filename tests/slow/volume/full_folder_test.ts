/** A broker with a second data folder on a small volume that fills up. */

import assert from "node:assert/strict";
import { statfs } from "node:fs/promises";
import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { createLogger, silentLogger } from "../../../lib/base/observability/logger.ts";
import { type ActiveController, startController } from "../../../lib/cluster/controller/start_controller.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../lib/protocol/messages/create_partitions.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { alterCordoned, withTwoFolders } from "../../support/brokers/two_folders.ts";
import { fetchedRecords } from "../../support/brokers/wire_broker.ts";
import { adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { mayMount, mountSmallVolume, unmountSmallVolume } from "../../support/volumes/small_volume.ts";

/** A dedicated controller creates the topics of KafkaTopics. It measures no space, and relies on the brokers. */
async function assertControllerRefuses(folders: string[]): Promise<void> {
  const active = Promise.withResolvers<ActiveController>();
  const controller = await startController(BrokerConfig.of({ "log.dirs": folders }), silentLogger, {
    onActive(controller) {
      active.resolve(controller);
      return { stop: () => Promise.resolve() };
    },
  });
  await using _ = { [Symbol.asyncDispose]: () => controller.stop() };
  const { topics, brokers } = await active.promise;
  await until(() => brokers.observations().some(({ alive, record }) => alive && record.noRoom), "the broker's report");
  const plan = { name: "managed", partitionCount: 1, replicationFactor: 1, overrides: new Map(), leaders: new Map() };
  assert.match(JSON.stringify(await topics.create(plan.name, () => plan)), /is full/);
}

Deno.test("A full data folder rejects Produce only for its own partitions, gets no new ones, and recovers", {
  ignore: !await mayMount(),
}, async () => {
  const FOLDER_BYTES = 8 << 20;
  const prepare = async (other: string) => {
    assert.ok(await mountSmallVolume(other, FOLDER_BYTES));
    await Deno.writeFile(`${other}/ballast`, new Uint8Array(2 << 20));
    return () => {
      unmountSmallVolume(other);
      return Promise.resolve();
    };
  };
  await withTwoFolders(async ({ wire, home, other, described }) => {
    // By free space everything would go home.
    const cordon = async (...folders: string[]) => assert.equal(await alterCordoned(wire, folders), ErrorCode.NONE);
    await cordon(home);
    await wire.createTopic("small");
    await cordon();
    await wire.createTopic("large");
    assert.deepEqual((await described()).map(({ partitions }) => partitions.length), [1, 1]);

    const batch = () => buildBatch({ timestamp: Date.now(), records: [{ value: "x".repeat(900_000) }] });
    const produced = async () => (await wire.produce("small", batch())).errorCode === ErrorCode.NONE;
    // Four batches fit above the reserve. One that is written while space is measured counts twice, until the next
    // measurement, so the last one may need a second try.
    const taken = 4;
    for (let i = 1; i < taken; i++) await wire.append("small", batch());
    await until(produced, "the last batch that fits to be taken");
    const refused = await wire.produce("small", batch());
    assert.equal(refused.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal((await wire.fetch("small", taken - 1)).errorCode, ErrorCode.NONE, "what is there can be read");
    for (let i = 0; i < 10; i++) await wire.append("large", batch());
    await wire.createTopic("new", {}, 3);
    assert.deepEqual((await described()).map(({ folder, partitions }) => [folder, partitions.length]), [
      [home, 4],
      [other, 1],
    ]);
    await wire.append("new", batch(), { partition: 2 });

    await cordon(home);
    const grow = async () => {
      const request = {
        topics: [{ name: "new", count: 4, assignments: null }],
        timeoutMs: 60_000,
        validateOnly: false,
      };
      return (await wire.client.call(createPartitionsRequest, createPartitionsResponse, 3, request)).results[0]
        .errorCode;
    };
    await assert.rejects(wire.createTopic("more"), /is full/, "the only folder with room is cordoned");
    assert.equal(await grow(), ErrorCode.KAFKA_STORAGE_ERROR);
    await assertControllerRefuses([home, other]);

    await Deno.remove(`${other}/ballast`);
    await until(produced, "the folder's partition to take records again");
    assert.equal((await wire.listOffset("small", -1)).offset, taken + 1, "nothing of what was refused is there");
    assert.equal(await grow(), ErrorCode.NONE);
  }, prepare);
});

async function mountTinyVolume(folder: string) {
  assert.ok(await mountSmallVolume(folder, 16 << 20));
  return () => Promise.resolve(unmountSmallVolume(folder));
}

Deno.test("On a full volume, deleted, excess and expired records leave the active segment, or the log says why not", {
  ignore: !await mayMount(),
}, async () => {
  let logs = "";
  const logger = createLogger({ level: "info", format: "text", clock: systemClock, write: (line) => logs += line });
  await withTwoFolders(
    async ({ wire, home, other }) => {
      assert.equal(await alterCordoned(wire, [home]), ErrorCode.NONE);
      await wire.createTopic("t");
      let timestamp = Date.now() - 24 * 3_600_000;
      const batch = () => buildBatch({ timestamp: timestamp += 1000, records: [{ value: "x".repeat(200_000) }] });
      const produced = async () => (await wire.produce("t", batch())).errorCode === ErrorCode.NONE;
      const end = async () => (await wire.listOffset("t", -1)).offset;
      const freeBytes = () => statfs(other).then(({ bavail, bsize }) => bavail * bsize);
      // A folder can count as full for a moment while bytes are in flight.
      const fill = () =>
        until(async () => {
          while (await produced());
          return await freeBytes() < (4 << 20) + 400_000;
        }, "the folder to fill");

      await fill();
      await wire.deleteRecords("t", 10);
      await until(() => /keep their space.*topic=t .*no room to copy/.test(logs), "the reason");
      const start = await end() - 3;
      await wire.deleteRecords("t", start);
      await until(async () => await freeBytes() > 12 << 20, "deleted records to free space");
      await until(produced, "the partition to take records again");
      assert.equal(fetchedRecords((await wire.fetch("t", start)).records)[0].offset, start);

      await fill();
      await adminText("topics alter t --config retention.bytes=900000 --yes", { port: wire.port });
      await until(async () => await freeBytes() > 12 << 20, "a lower retention.bytes to free space");
      assert.equal((await wire.listOffset("t", -2)).offset, await end() - 5);

      await adminText("topics alter t --config retention.bytes=-1", { port: wire.port });
      const expiredEnd = await end() + 40;
      await until(async () => await produced() && await end() === expiredEnd, "old records");
      timestamp = Date.now() - 2 * 3_600_000;
      for (let i = 0; i < 3; i++) await until(produced, "recent records");
      await Deno.writeFile(`${other}/filler`, new Uint8Array(await freeBytes() - (4 << 20)));
      await adminText("topics alter t --config retention.ms=3h --yes", { port: wire.port });
      await until(async () => await freeBytes() > 10 << 20, "a lower retention.ms to free space");
      assert.equal((await wire.listOffset("t", -2)).offset, expiredEnd);
    },
    mountTinyVolume,
    { logger },
  );
  logger.flush();
});

Deno.test("On a full volume, health and the log name the manual snapshot that holds the space", {
  ignore: !await mayMount(),
}, async () => {
  let logs = "";
  const logger = createLogger({ level: "warn", format: "text", clock: systemClock, write: (line) => logs += line });
  await withTwoFolders(
    async ({ wire, home }) => {
      await adminText("snapshots create empty", wire);
      assert.equal(await alterCordoned(wire, [home]), ErrorCode.NONE);
      await wire.createTopic("t");
      const batch = () => buildBatch({ timestamp: Date.now(), records: [{ value: "x".repeat(200_000) }] });
      const produced = async () => (await wire.produce("t", batch())).errorCode === ErrorCode.NONE;
      while (await produced());
      await adminText("snapshots create mine", wire);
      await adminText("topics alter t --config retention.ms=1 --yes", wire);
      const isNamed = async () => /is full.*kaas snapshots delete mine\b/.test((await tryAdmin("health", wire)).out);
      await until(isNamed, "health to name the snapshot");
      await until(() => /snapshots keep the space.*kaas snapshots delete mine/.test(logs), "the log to name it");
      await adminText("snapshots delete mine --yes", wire);
      await until(produced, "the partition to take records again");
    },
    mountTinyVolume,
    { logger },
  );
  logger.flush();
  assert.equal(logs.match(/snapshots keep the space/g).length, 1);
});
