import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { writeInt32 } from "../../../../lib/protocol/records/batch.ts";
import { openStorage } from "../../../support/brokers/broker_storage.ts";
import { addTopic } from "../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { append, batchOf, offsetsOf, produce } from "../../storage/support.ts";

async function world() {
  const clock = new SimulatedClock(1_000_000);
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock, syncTurns: 1 });
  const storage = await openStorage({ disk, clock, dataFolders: ["/data"], epoch: 1 });
  await addTopic(storage, "a");
  await addTopic(storage, "b");
  const seen = () => {
    const { state, sinceMs } = storage.partitions.get("a", 0)!.status;
    return [state, sinceMs - 1_000_000];
  };
  return { ...storage, clock, disk, seen };
}

Deno.test("A partition's status has its state, the time of the last transition and the reason", async () => {
  const { clock, lead, seen } = await world();
  clock.advance(1000);
  const partition = lead("a", 0, 3);
  assert.deepEqual(seen(), ["unopened", 1000]);
  clock.advance(1000);
  const opening = partition.opened();
  assert.deepEqual(seen(), ["opening", 2000]);
  await opening;
  assert.deepEqual(seen(), ["leading", 2000]);
  assert.equal(partition.status.why, "it is assigned to this broker");
  clock.advance(1000);
  const closing = partition.relinquish();
  assert.deepEqual(seen(), ["relinquishing", 3000]);
  await closing;
  assert.deepEqual(seen(), ["closed", 3000]);
});

Deno.test("A partition shows as stalled through new epochs, until a takeover succeeds", async () => {
  const { disk, lead, seen } = await world();
  disk.faults = { ...disk.faults, open: 1, read: 1, names: 1 };
  await lead("a", 0, 1).opened();
  assert.equal(seen()[0], "stalled");
  disk.calm();
  const next = lead("a", 0, 2);
  const opening = next.opened();
  assert.equal(seen()[0], "stalled");
  assert.match(next.status.why, /cannot be opened/);
  await opening;
  assert.equal(seen()[0], "leading");
});

Deno.test("A violated invariant stops only its log, writes nothing more, and stays reported", async () => {
  const { lead, partitions, resources } = await world();
  const broken = lead("a", 0, 1);
  const other = lead("b", 0, 1);
  await broken.opened();
  const log = broken.openLog!;
  await produce(log, batchOf(2));
  const unwritten = log.durable(append(log, batchOf(1)).ticket);
  // A negative last offset delta, as if the validation of batches had a bug.
  const backwards = batchOf(1);
  writeInt32(backwards, 23, -2);

  assert.equal(log.append(backwards, 0).kind, "refused");
  assert.equal(await unwritten, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  assert.deepEqual([broken.status.state, resources.handles.open], ["stalled", 0]);
  await other.opened();
  await produce(other.openLog!, batchOf(1));
  await broken.relinquish();
  assert.equal(broken.syncedOffset, undefined);
  const next = lead("a", 0, 2);
  await next.opened();
  assert.deepEqual(await offsetsOf(next.openLog!), [0, 1]);
  assert.equal(partitions.violation, "a/0: an append raises the log end offset");
});
