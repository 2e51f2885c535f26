import assert from "node:assert/strict";
import { PartitionLoad } from "../../../../lib/broker/partitions/leadership/partition_load.ts";
import { readLoads, writeLoads } from "../../../../lib/cluster/membership/broker_load.ts";
import { openStorage } from "../../../support/brokers/broker_storage.ts";
import { addTopic } from "../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

async function world() {
  const clock = new SimulatedClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock, syncTurns: 1 });
  const storage = await openStorage({ disk, clock, dataFolders: ["/data"], epoch: 1 });
  await addTopic(storage, "a", 2);
  const { partitions, lead } = storage;
  const load = new PartitionLoad({ disk, clock, dataFolder: "/data", nodeId: 4, partitions });
  const told = async () => Object.fromEntries(await readLoads(disk, "/data", [4]));
  return { clock, disk, partitions, lead, load, told };
}

Deno.test("PartitionLoad publishes a moving average of bytes in and out per second, and omits idle partitions", async () => {
  const { clock, lead, load, told } = await world();
  const [busy, idle] = [0, 1].map((index) => lead("a", index, 0));
  busy.appendedBytes = 30_000;
  busy.fetchedBytes = 10_000;
  idle.appendedBytes = 100;
  await clock.advance(10_000);
  await load.publish();
  assert.deepEqual(await told(), { "a/0": 4_000 });
  busy.appendedBytes += 20_000;
  await clock.advance(10_000);
  await load.publish();
  assert.deepEqual(await told(), { "a/0": 3_000 });
  for (let quiet = 0; quiet < 8; quiet++) {
    await clock.advance(10_000);
    await load.publish();
  }
  assert.deepEqual(await told(), {}, "what has become idle is not told any more");
  idle.appendedBytes += 100_000;
  await clock.advance(10_000);
  await load.publish();
  assert.deepEqual(await told(), { "a/1": 5_000 }, "a burst is averaged with the idle time before it");
});

Deno.test("PartitionLoad keeps a partition's average across leader epochs, and forgets a dropped partition", async () => {
  const { clock, partitions, lead, load, told } = await world();
  lead("a", 0, 0).appendedBytes = 40_000;
  await clock.advance(10_000);
  await load.publish();
  lead("a", 0, 1).appendedBytes = 20_000;
  await clock.advance(10_000);
  await load.publish();
  assert.deepEqual(await told(), { "a/0": 3_000 });
  await partitions.drop("a", 0);
  await clock.advance(10_000);
  await load.publish();
  assert.deepEqual(await told(), {});
});

Deno.test("PartitionLoad writes no file without load, and publishes periodically between start and stop", async () => {
  const { clock, disk, lead, load, told } = await world();
  await load.publish();
  await assert.rejects(disk.list("/data/__cluster/loads"));
  load.start();
  lead("a", 0, 0).fetchedBytes = 20_000;
  await clock.advance(10_000);
  for (let looks = 0; looks < 100 && Object.keys(await told()).length === 0; looks++);
  assert.deepEqual(await told(), { "a/0": 2_000 });
  load.stop();
  await clock.advance(60_000);
  assert.deepEqual(await told(), { "a/0": 2_000 }, "after its end it tells nothing");
});

Deno.test("Partition loads that a dead broker or this broker's former process published are ignored", async () => {
  const { disk, load, told } = await world();
  for (const nodeId of [4, 5]) await writeLoads(disk, "/data", nodeId, new Map([[`a/${nodeId}`, 5000]]));
  await load.publish();
  assert.deepEqual(await told(), {});
});
