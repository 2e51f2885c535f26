import assert from "node:assert/strict";
import { sleep } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { type Logger, silentLogger } from "../../../lib/base/observability/logger.ts";
import { type BrokerEnvironment, type RunningBroker, startBroker } from "../../../lib/broker/start_broker.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { type MachineLocks, machineLocks } from "../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { fetchOf } from "../../support/brokers/wire_broker.ts";
import { createTopic } from "../../support/clients/create_topic.ts";
import { latestOffset } from "../../support/clients/offsets.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { HandleRegistry } from "../../support/volumes/handle_registry.ts";
import { parseUnchecked, replaceJson } from "../../support/volumes/json_files.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { failing, HookedDisk } from "../storage/support.ts";

/** As if each broker of this process were a process of its own. */
const locks: MachineLocks = { lockForLife: () => Promise.resolve("locked"), isLockFree: () => Promise.resolve(false) };

function start(
  folder: string,
  { logger = silentLogger, settings = {}, ...around }: Partial<BrokerEnvironment> & {
    readonly logger?: Logger;
    readonly settings?: Parameters<typeof BrokerConfig.of>[0];
  } = {},
): Promise<RunningBroker> {
  const own = { "log.dir": folder, "node.id": 3, listeners: ["PLAINTEXT://127.0.0.1:0"] };
  return startBroker(BrokerConfig.of({ ...own, ...settings }), logger, { locks, clock: steadyClock, ...around });
}

const connect = (broker: RunningBroker) => RawClient.connect(broker.listeners[0].port);

async function produce(client: RawClient, name: string, count: number): Promise<number> {
  const records = buildBatch({
    timestamp: Date.now(),
    records: Array.from({ length: count }, (_, i) => ({ value: `${i}` })),
  });
  const { responses } = await client.call(produceRequest, produceResponse, 12, {
    acks: -1,
    timeoutMs: 10_000,
    topicData: [{ name, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
  });
  assert.equal(responses[0].partitionResponses[0].errorCode, ErrorCode.NONE);
  return responses[0].partitionResponses[0].baseOffset;
}

/** Who the cluster says it is, and what is in it. */
async function pictureOf(client: RawClient) {
  const { clusterId, topics, brokers } = await client.call(metadataRequest, metadataResponse, 12, {
    topics: null,
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: false,
  });
  return {
    clusterId,
    nodeIds: brokers.map(({ nodeId }) => nodeId),
    topics: topics.filter(({ isInternal }) => !isInternal).map((
      { name, topicId, partitions },
    ) => [name, topicId, partitions.length]),
  };
}

Deno.test("A broker's stop closes all files, and a restart has the same cluster ID, topics and offsets", async () => {
  await withFolder(async (folder) => {
    const disk = new HandleRegistry(new HookedDisk());
    const first = await start(folder, { disk });
    let client = await connect(first);
    assert.deepEqual([first.nodeId, first.topicCount, first.partitionCount], [3, 0, 0]);
    await createTopic(client, "t", 2);
    assert.equal(await produce(client, "t", 50), 0);
    const before = await pictureOf(client);
    client.close();
    await first.stop();
    assert.deepEqual(disk.openPaths(folder), []);
    const manifest = parseUnchecked(await Deno.readTextFile(`${folder}/t/0/manifest.json`));
    assert.deepEqual([manifest.highWatermark, manifest.logStartOffset], [50, 0]);
    const session = parseUnchecked(await Deno.readTextFile(`${folder}/__cluster/brokers/3.json`));
    assert.equal(session.released, true);

    const second = await start(folder);
    client = await connect(second);
    assert.deepEqual([second.nodeId, second.topicCount, second.partitionCount], [3, 1, 2]);
    assert.deepEqual(await pictureOf(client), before);
    assert.equal(await latestOffset(client, "t"), 50, "by the first answer without an error");
    assert.equal(await produce(client, "t", 1), 50);
    client.close();
    await second.stop();
  });
});

Deno.test("A broker's stop answers a delayed Fetch, refuses new connections, and is idempotent", async () => {
  await withFolder(async (folder) => {
    const disk = new HookedDisk();
    const port = freePort();
    const broker = await start(folder, { disk, settings: { listeners: [`PLAINTEXT://127.0.0.1:${port}`] } });
    const client = await connect(broker);
    await createTopic(client, "t", 1);
    await produce(client, "t", 1);
    await client.send(fetchRequest, 12, fetchOf("t", 1, 12, { maxWaitMs: 600_000, minBytes: 1 }));
    const idle = await connect(broker);

    const letGo = Promise.withResolvers<void>();
    let leaving = false;
    disk.hook = (operation, path) => {
      if (operation !== "rename" || !path.endsWith("/t/0/manifest.json")) return;
      leaving = true;
      return letGo.promise;
    };
    const stops = [broker.stop(), broker.stop()];
    const { body } = await client.receive(fetchResponse, 12);
    assert.equal(body.responses[0].partitions[0].records?.length ?? 0, 0);
    await client.closedByBroker();
    await idle.closedByBroker();
    await until(() => leaving, "the partition to be closed");
    await assert.rejects(Deno.connect({ hostname: "127.0.0.1", port }), Deno.errors.ConnectionRefused);
    letGo.resolve();
    await Promise.all([...stops, broker.stop()]);
    const renames = disk.operations.filter((operation) => operation === "rename manifest.json").length;
    await broker.stop();
    assert.equal(disk.operations.filter((operation) => operation === "rename manifest.json").length, renames);
    client.close();
    idle.close();
  });
});

Deno.test("A Produce request in flight when the broker stops is acknowledged and stored", async () => {
  await withFolder(async (folder) => {
    const disk = new HookedDisk();
    const broker = await start(folder, { disk });
    const client = await connect(broker);
    await createTopic(client, "t", 1);
    await produce(client, "t", 1);
    const letGo = Promise.withResolvers<void>();
    let syncing = false;
    disk.hook = (operation, path) => {
      if (operation !== "sync" || !path.includes("/t/0/")) return;
      syncing = true;
      return letGo.promise;
    };
    const running = produce(client, "t", 1);
    await until(() => syncing, "the request to run");
    const stopping = broker.stop();
    letGo.resolve();
    assert.equal(await running, 1);
    await stopping;
    client.close();
    const manifest = parseUnchecked(await Deno.readTextFile(`${folder}/t/0/manifest.json`));
    assert.equal(manifest.highWatermark, 2);
  });
});

Deno.test("A broker's stop reports a partition that fails to close, and closes the others", async () => {
  await withFolder(async (folder) => {
    const disk = new HookedDisk();
    const broker = await start(folder, { disk });
    const client = await connect(broker);
    for (const name of ["a", "b", "c"]) {
      await createTopic(client, name, 1);
      await produce(client, name, 5);
    }
    disk.hook = failing("rename", /\/b\/0\/manifest\.json$/);
    const stopping = broker.stop();
    await assert.rejects(stopping, /partitions not closed cleanly: b\/0: /);
    await assert.rejects(broker.stop(), /b\/0/, "the same answer for whoever asks again");
    client.close();
    for (const name of ["a", "c"]) {
      assert.equal(parseUnchecked(await Deno.readTextFile(`${folder}/${name}/0/manifest.json`)).highWatermark, 5);
    }
    const session = parseUnchecked(await Deno.readTextFile(`${folder}/__cluster/brokers/3.json`));
    assert.equal(session.released, true, "the next one need not wait");
    disk.hook = () => {};
    const next = await start(folder);
    const again = await connect(next);
    assert.equal(await latestOffset(again, "b"), 5);
    again.close();
    await next.stop();
  });
});

for (
  const [what, operation, path] of [
    ["the data folder cannot be made", "makeFolder", /__cluster\/brokers$/],
    ["the settings cannot be read", "readFile", /\/configs\//],
    ["the topics cannot be listed", "list", /^[^_]*$/],
    ["the cluster has no id", "rename", /cluster\.json$/],
  ] as const
) {
  Deno.test(`A broker that fails to start because ${what} releases its port and its session`, async () => {
    await withFolder(async (parent) => {
      const folder = `${parent}/data`;
      const disk = new HookedDisk();
      disk.hook = failing(operation, path, "permission");
      const port = freePort();
      const settings = { listeners: [`PLAINTEXT://127.0.0.1:${port}`] };
      await assert.rejects(start(folder, { disk, settings }), { name: "DiskError", kind: "permission" });
      disk.hook = () => {};
      // Another machine would have to wait for the end of a session that was not given back.
      const session = await Deno.readTextFile(`${folder}/__cluster/brokers/3.json`).catch(() => null);
      if (session !== null) assert.equal(parseUnchecked(session).released, true);
      const next = await start(folder, { settings });
      assert.equal(next.listeners[0].port, port);
      await next.stop();
    });
  });
}

Deno.test("A broker whose port is in use fails to start before it writes any file", async () => {
  await withFolder(async (parent) => {
    using taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const settings = { listeners: ["A://127.0.0.1:0", `B://127.0.0.1:${taken.addr.port}`] };
    const folder = `${parent}/data`;
    await assert.rejects(
      start(folder, {
        settings: { ...settings, "listener.security.protocol.map": "A:PLAINTEXT,B:PLAINTEXT" },
      }),
      new RegExp(`listener B cannot listen on 127\\.0\\.0\\.1:${taken.addr.port}`),
    );
    await assert.rejects(Deno.stat(folder), Deno.errors.NotFound);
  });
});

Deno.test("Metadata advertises a listener's address from addresses.json, and follows changes to that file", async () => {
  await withFolder(async (folder) => {
    const settings = { listeners: ["PLAINTEXT://127.0.0.1:0", "OUTSIDE://127.0.0.1:0"] };
    const broker = await start(folder, { settings });
    const [inside, outside] = await Promise.all(broker.listeners.map(({ port }) => RawClient.connect(port)));
    const addressesOf = async (client: RawClient) => {
      const wish = { topics: [], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };
      const { brokers } = await client.call(metadataRequest, metadataResponse, 12, wish);
      return brokers.map(({ host, port }) => `${host}:${port}`);
    };
    const own = await addressesOf(outside);
    assert.deepEqual(own, [`127.0.0.1:${broker.listeners[1].port}`]);
    const address = { listener: "OUTSIDE", nodeId: 3, host: "lb.example.org", port: 9094 };
    await replaceJson(realDisk, `${folder}/__cluster/addresses.json`, {
      version: 1,
      addresses: [address, { ...address, nodeId: 4 }],
    });
    await until(async () => (await addressesOf(outside))[0] !== own[0], "the address to be told");
    assert.deepEqual(await addressesOf(outside), ["lb.example.org:9094"]);
    assert.deepEqual(await addressesOf(inside), [`127.0.0.1:${broker.listeners[0].port}`]);
    await replaceJson(realDisk, `${folder}/__cluster/addresses.json`, { version: 1, addresses: [] });
    await until(async () => (await addressesOf(outside))[0] === own[0], "the broker's own address to be told again");
    inside.close();
    outside.close();
    await broker.stop();
  });
});

Deno.test("The process does not exit while a broker's start or stop waits only for timers", () =>
  withFolder(async (folder) => {
    const disk = new HookedDisk();
    disk.hook = () => sleep(steadyClock, 2);
    const broker = await start(folder, { disk });
    await broker.stop();
  }));

Deno.test("A broker that is restarted within one process keeps its node id", () =>
  withFolder(async (folder) => {
    const config = BrokerConfig.of({ "log.dir": folder, listeners: ["PLAINTEXT://127.0.0.1:0"] });
    // A busy machine can take longer to grant a free lock than a broker waits.
    const locks = { ...machineLocks, lockForLife: (path: string) => machineLocks.lockForLife(path, 5000) };
    const run = async () => {
      const broker = await startBroker(config, silentLogger, { locks, clock: steadyClock });
      await broker.stop();
      return broker.nodeId;
    };
    assert.equal(await run(), await run());
  }));
