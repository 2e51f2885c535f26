/**
 * Changes of topics and settings against a machine that stops after the 1st, 2nd … last disk call of a fixed history.
 *
 * The history is a list of steps; each leaves the world in a state that can be written down. After the crash and a
 * restart the world must be in the state after the last answered step or in the one after the step that was under way:
 * nothing answered is lost, nothing is half done. (Of several partitions that are added at once, some may come.)
 */

import assert from "node:assert/strict";
import { planTopic } from "../../../../lib/cluster/topics/topic_plan.ts";
import { QuotaTable } from "../../../../lib/security/quotas/quota_table.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { type ClusterState, loadState } from "../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

function start(disk: Disk, random: SeededRandom): Promise<ClusterState> {
  return loadState({ disk, random, clock: new SimulatedClock(), dataFolder: "data" });
}

/** All that clients can see of topics and altered settings, but for the ids, which are random. */
function picture({ topics, config, quotaStore }: ClusterState): string {
  const seen = Array.from(
    topics.all(),
    ({ name, partitionCount, settings }) => `${name} ${partitionCount} ${settings["retention.ms"]}`,
  );
  const quota = quotaStore.table.find("producer_byte_rate", "u", "c")?.rate;
  return [...seen.sort(), `max ${config.get("message.max.bytes")}`, `quota ${quota}`].join("; ");
}

type Step = (world: ClusterState) => Promise<object | null>;

const create = (name: string, numPartitions: number, retentionMs: number): Step => ({ topics, config }) => {
  const configs = [{ name: "retention.ms", value: String(retentionMs) }];
  const wish = { name, numPartitions, replicationFactor: 1, assignments: [], configs };
  return topics.create(
    name,
    () => planTopic(wish, { namesLike: (key) => topics.namesLike(key), brokerIds: [0], config }),
  );
};
const present = ({ topics }: ClusterState, name: string) => {
  const topic = topics.get(name);
  assert.ok(topic !== undefined, name);
  return topic;
};
const limit = (rate: number): Step => ({ quotaStore }) =>
  quotaStore.alter((present) => {
    const table = present.altered({ user: null }, [{ key: "producer_byte_rate", value: rate, remove: false }]);
    assert.ok(table instanceof QuotaTable);
    return table;
  });
const steps: readonly Step[] = [
  create("a", 2, 10),
  create("b", 1, 20),
  (world) => world.topics.configure(present(world, "a"), () => new Map([["retention.ms", 30]])),
  (world) => world.topics.addPartitions(present(world, "a"), 3, () => ({ leaders: new Map() })),
  ({ configStore }) => configStore.alter("dynamic-default", () => new Map([["message.max.bytes", 5000]])),
  limit(100),
  (world) => world.topics.delete(present(world, "a")),
  create("a", 1, 40),
  limit(200),
  ({ configStore }) => configStore.alter("dynamic-broker", () => new Map([["message.max.bytes", 6000]])),
  (world) => world.topics.delete(present(world, "b")),
];

/** Runs the steps until the first that is refused, which is what a stopped machine looks like. Returns how many were done. */
async function run(world: ClusterState, after: (step: number) => void): Promise<number> {
  for (const [index, step] of steps.entries()) {
    const outcome = await step(world);
    if (outcome !== null && "errorCode" in outcome) return index;
    after(index);
  }
  return steps.length;
}

async function freshDisk(seed: number): Promise<{ disk: SimulatedDisk; random: SeededRandom }> {
  const random = new SeededRandom(seed);
  const disk = new SimulatedDisk({ random: random.fork() });
  await disk.makeFolder("data/__cluster");
  await disk.syncFolder("data");
  await disk.syncFolder(".");
  return { disk, random };
}

Deno.test("A crash after any disk call loses no acknowledged admin change, and leaves none partly applied", async () => {
  const pictures: string[] = [];
  const { disk: whole, random } = await freshDisk(1);
  const world = await start(whole, random);
  pictures.push(picture(world));
  const before = whole.operations;
  assert.equal(await run(world, () => void pictures.push(picture(world))), steps.length);
  await world.store.leftovers.settled();
  const calls = whole.operations - before;
  assert.equal(new Set(pictures).size, pictures.length, "each step is to be told from the one before");

  for (let call = 1; call <= calls; call++) {
    for (let seed = 1; seed <= 4; seed++) {
      const { disk, random } = await freshDisk(seed);
      const world = await start(disk, random);
      disk.crashAfter(disk.operations + call);
      const answered = await run(world, () => {});
      disk.crash();
      await world.store.leftovers.settled();
      const after = picture(await start(disk.restart(), random));
      const allowed = pictures.slice(answered, answered + 2);
      assert.ok(
        allowed.includes(after),
        `call ${call}, seed ${seed}: ${answered} answered, found ${after}\n${disk.log().join("\n")}`,
      );
    }
  }
});
