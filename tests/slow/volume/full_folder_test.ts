/** A broker with a second data folder on a small volume that fills up. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { type ActiveController, startController } from "../../../lib/cluster/controller/start_controller.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../lib/protocol/messages/create_partitions.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { alterCordoned, withTwoFolders } from "../../support/brokers/two_folders.ts";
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
