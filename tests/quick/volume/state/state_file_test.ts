import assert from "node:assert/strict";
import { loadState } from "../../../support/brokers/cluster_state.ts";
import { CachingDisk } from "../../../support/simulation/caching_disk.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { loggedLines } from "../../network/server/toy_broker.ts";
import { HookedDisk } from "../../storage/support.ts";

Deno.test("Polling for missing config files takes one listing, and finds a quota change within a second", async () => {
  const clock = new SimulatedClock();
  const random = new SeededRandom(1);
  const volume = new SimulatedDisk({ random });
  await volume.makeFolder("data/__cluster");
  const disk = new HookedDisk(volume);
  const idle = await loadState({ disk, clock, random, dataFolder: "data" });
  const pass = async (ms: number) => {
    clock.advance(ms);
    await volume.settle();
  };
  idle.configStore.start();
  await pass(123);
  idle.quotaStore.start();
  await pass(877);
  await pass(1000);
  disk.operations.length = 0;
  await pass(1000);
  assert.deepEqual(disk.operations, ["list configs"]);

  const other = await loadState({ disk: volume, clock, random, dataFolder: "data", nodeId: 1 });
  for (const value of [3, 4]) {
    await other.quotaStore.alter((table) =>
      table.altered({ user: "u" }, [{ key: "producer_byte_rate", value, remove: false }])
    );
    await pass(1000);
    assert.equal(idle.quotaStore.table.find("producer_byte_rate", "u", "")?.rate, value);
  }
});

Deno.test("A quota change keeps another broker's quota, although the quota file is cached as missing", async () => {
  const clock = new SimulatedClock();
  const random = new SeededRandom(1);
  const volume = new SimulatedDisk({ random });
  await volume.makeFolder("data/__cluster/configs");
  const disks = [volume, new CachingDisk(volume, clock, Infinity, "all")];
  const brokers = await Array.fromAsync(
    disks,
    (disk, nodeId) => loadState({ disk, clock, random, dataFolder: "data", nodeId }),
  );
  for (const [nodeId, { quotaStore }] of brokers.entries()) {
    const change = { key: "producer_byte_rate", value: 1, remove: false } as const;
    assert.equal(await quotaStore.alter((table) => table.altered({ user: `u${nodeId}` }, [change])), null);
  }
  assert.deepEqual(Array.from(brokers[1].quotaStore.table.entries(), ({ entity }) => entity.user), ["u0", "u1"]);
});

Deno.test("The loss of a state file and its copy is logged once, and the next change brings them back", async () => {
  const clock = new SimulatedClock();
  const random = new SeededRandom(1);
  const disk = new SimulatedDisk({ random });
  await disk.makeFolder("data/__cluster");
  const { logged, logger } = loggedLines();
  const { quotaStore } = await loadState({ disk, clock, random, logger, dataFolder: "data" });
  const limit = (user: string) =>
    quotaStore.alter((table) => table.altered({ user }, [{ key: "producer_byte_rate", value: 1, remove: false }]));
  await limit("a");
  await disk.remove("data/__cluster/configs", { recursive: true });
  await limit("b");
  assert.deepEqual(logged.map(({ level }) => level), ["error"]);
  const next = await loadState({ disk, clock, random, dataFolder: "data" });
  assert.equal([...next.quotaStore.table.entries()].length, 2);
});
