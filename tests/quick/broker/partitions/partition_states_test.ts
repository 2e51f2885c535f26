import assert from "node:assert/strict";
import { PartitionStates } from "../../../../lib/broker/partitions/partition_states.ts";
import { Partitions } from "../../../../lib/broker/partitions/partitions.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { loggedLines } from "../../network/server/toy_broker.ts";

async function world() {
  const clock = new SimulatedClock(1_000_000);
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock, syncTurns: 1 });
  await disk.makeFolder("/data/a/0");
  await disk.syncFolder("/data/a");
  const { logger } = loggedLines();
  const states = new PartitionStates(clock);
  const partitions = new Partitions({ disk, clock, logger, states, logConfigOf: () => defaultLogConfig });
  const seen = () => {
    const { state, sinceMs } = states.of("a", 0);
    return [state, sinceMs - 1_000_000];
  };
  return { clock, disk, states, partitions, seen };
}

Deno.test("A partition's states are noted as they change, each with its time and reason", async () => {
  const { clock, states, partitions, seen } = await world();
  assert.deepEqual(seen(), ["follower", 0]);
  clock.advance(1000);
  const partition = partitions.lead("a", 0, "/data/a/0", 3);
  assert.deepEqual(seen(), ["leading", 1000]);
  assert.match(states.of("a", 0).why, /under epoch 3; opens on first use/);
  clock.advance(1000);
  const opening = partition.opened();
  assert.deepEqual(seen(), ["opening", 2000]);
  await opening;
  assert.deepEqual(seen(), ["leading", 2000]);
  assert.match(states.of("a", 0).why, /open under epoch 3; 0 bytes were read/);
  clock.advance(1000);
  const closing = partition.relinquish();
  assert.deepEqual(seen(), ["relinquishing", 3000]);
  await closing;
  assert.deepEqual(seen(), ["follower", 3000]);
  partitions.lead("a", 0, "/data/a/0", 4);
  const dropped = partitions.drop("a", 0);
  assert.equal(seen()[0], "abandoned");
  await dropped;
  assert.deepEqual(seen(), ["follower", 3000]);
  states.forgetTopic("a", 1);
  assert.deepEqual(seen(), ["follower", 0], "nothing is known of what is gone");
});

Deno.test("What a crashed leader left is read as recovering; a volume that refuses is a stall with its reason", async () => {
  const { clock, disk, states, partitions, seen } = await world();
  const log = await partitions.lead("a", 0, "/data/a/0", 1).log();
  assert.ok(typeof log === "object");
  log.append(buildBatch({ timestamp: 1, records: [{ value: "x" }] }), clock.wallMs());
  await log.flush();
  const noted: string[] = [];
  const record = states.record.bind(states);
  states.record = (topic, index, state, why) => {
    noted.push(state);
    record(topic, index, state, why);
  };
  await partitions.lead("a", 0, "/data/a/0", 2).opened();
  assert.deepEqual(noted.filter((state) => state !== "abandoned"), ["leading", "opening", "recovering", "leading"]);

  disk.faults = { ...disk.faults, open: 1, read: 1, names: 1 };
  clock.advance(5000);
  await partitions.lead("a", 0, "/data/a/0", 3).opened();
  assert.equal(seen()[0], "stalled");
  assert.match(states.of("a", 0).why, /cannot be opened/);
});
