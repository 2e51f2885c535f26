import assert from "node:assert/strict";
import type { Assignment, PartitionAssignment } from "../../../../lib/cluster/membership/assignment.ts";
import { AssignmentFile } from "../../../../lib/cluster/membership/assignment_file.ts";
import { indexOf } from "../../../../lib/cluster/membership/partition_index.ts";
import { DamagedFileError, unfenced } from "../../../../lib/volume/disk/json_file.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { numbers, storageTest } from "../../storage/support.ts";

const NAME = "assignment.json";

function topic(name: string, count: number): PartitionAssignment[] {
  return numbers(0, count).map((partition) => ({ topic: name, partition, broker: "kaas-0", epoch: 0, role: "leader" }));
}

function assignmentOf(partitions: PartitionAssignment[]): Assignment {
  return { controllerEpoch: 1, assignmentVersion: 1, generatedAt: "\n]", controller: ",\n", brokers: [], partitions };
}

storageTest("Each version of the assignment file is plain JSON, and round-trips", async (bench) => {
  const [writer, reader] = [0, 1].map(() => new AssignmentFile(bench.disk, bench.folder));
  const all = [...topic("a", 200), ...topic("b", 1), ...topic("c", 64)];
  const moved = all.with(70, { ...all[70], moveTo: "kaas-1", unknown: { kept: true } });
  for (const partitions of [[], all, moved, all, all.slice(0, -1), all, all.slice(3), [], all.slice(200, 201)]) {
    const written = assignmentOf(partitions);
    await writer.write(unfenced(bench.disk), written);
    assert.deepEqual([bench.json(NAME), await reader.readOrThrow()], [written, written]);
  }
});

storageTest("AssignmentFile encodes and parses again only the partitions near a change", async (bench) => {
  const [writer, reader] = [0, 1].map(() => new AssignmentFile(bench.disk, bench.folder));
  let encoded = 0;
  const all: PartitionAssignment[] = topic("b", 1000).map((entry) => ({ ...entry, toJSON: () => (encoded++, entry) }));
  await writer.write(unfenced(bench.disk), assignmentOf(all));
  const before = new Set((await reader.readOrThrow())!.partitions);
  encoded = 0;
  const moved = { ...topic("b", 501)[500], epoch: 1 };
  await writer.write(unfenced(bench.disk), assignmentOf([...topic("a", 3), ...all.with(500, moved)]));
  const parsed = (await reader.readOrThrow())!.partitions.filter((entry) => !before.has(entry)).length;
  assert.deepEqual([encoded, parsed], [63, 3 + 64]);
});

storageTest("AssignmentFile parses only one line again after a topic is deleted", async (bench) => {
  const [writer, reader] = [0, 1].map(() => new AssignmentFile(bench.disk, bench.folder));
  await writer.write(unfenced(bench.disk), assignmentOf([...topic("a", 200), ...topic("b", 1000)]));
  const before = new Set((await reader.readOrThrow())!.partitions);
  await writer.write(unfenced(bench.disk), assignmentOf(topic("b", 1000)));
  assert.equal((await reader.readOrThrow())!.partitions.filter((entry) => !before.has(entry)).length, 64);
});

storageTest("After any changes and skipped versions, an incremental read equals a full read", async (bench) => {
  const [writer, reader] = [0, 1].map(() => new AssignmentFile(bench.disk, bench.folder));
  const random = new SeededRandom(1);
  const topics: PartitionAssignment[][] = [[], [], [], []];
  let earlier = indexOf([]);
  for (let step = 0; step < 300; step++) {
    const at = random.below(topics.length);
    const entries = topics[at];
    if (entries.length === 0 || random.chance(0.3)) {
      topics[at] = topic(`t${at}`, random.pick([0, 1, 2, 64, 65, 130])).map((one) => entries[one.partition] ?? one);
    } else {
      const { moveTo, ...entry } = random.pick(entries);
      entries[entry.partition] = moveTo ? { ...entry, epoch: entry.epoch + 1 } : { ...entry, moveTo: "kaas-1" };
    }
    const written = assignmentOf(topics.flat());
    await writer.write(unfenced(bench.disk), written);
    if (random.chance(0.3)) continue;
    const read = (await reader.readOrThrow())!;
    assert.deepEqual(read, written);
    for (const { partitions } of [written, read]) {
      const index = indexOf(partitions);
      assert.ok(partitions.every((entry) => index.get(entry.topic, entry.partition) === entry));
      assert.ok(topics.every(({ length }, at) => index.get(`t${at}`, length) === undefined));
      assert.deepEqual(index.moving(), partitions.filter(({ moveTo }) => moveTo));
    }
    const index = indexOf(read.partitions);
    const changed = read.partitions.filter((entry) => earlier.get(entry.topic, entry.partition) !== entry);
    const isAlike = earlier.entries.length === index.entries.length &&
      changed.every((entry) => earlier.get(entry.topic, entry.partition));
    assert.deepEqual(index.changesSince(earlier), isAlike ? changed : null);
    earlier = index;
  }
});

storageTest("AssignmentFile reads reformatted JSON, and rejects a damaged line", async (bench) => {
  const written = assignmentOf([...topic("a", 2), ...topic("b", 2)]);
  const file = new AssignmentFile(bench.disk, bench.folder);
  await file.write(unfenced(bench.disk), written);
  const text = Deno.readTextFileSync(bench.path(NAME)).replace(/,\s*"crc32.*/, "");
  const read = (changed: string) => {
    Deno.writeTextFileSync(bench.path(NAME), changed);
    return file.readOrThrow();
  };
  for (
    const layout of [JSON.stringify(written), JSON.stringify(written, null, 2), text.replace(',"epoch"', ',\n"epoch"')]
  ) {
    assert.deepEqual(await read(layout), written);
  }
  const damages = [text.slice(0, 100), text.replace('"epoch":0', '"epoch":-1'), text.replace("},\n", "},\n,\n")];
  for (const damaged of damages) await assert.rejects(read(damaged), DamagedFileError);
});

const DELTA_NAME = "assignment-delta.json";
const LARGE: Assignment = { ...assignmentOf(topic("a", 3000)), topics: [{ name: "a", topicId: "id", revision: 0 }] };

function withMoves(before: Assignment, start: number, end = start + 1): Assignment {
  const partitions = before.partitions.map((one, at) =>
    at >= start && at < end ? { ...one, epoch: one.epoch + 1 } : one
  );
  return { ...before, assignmentVersion: before.assignmentVersion + 1, partitions };
}

storageTest("A leader change in a large cluster writes and reads only the assignment's delta file", async (bench) => {
  const [writer, follower] = [0, 1].map(() => new AssignmentFile(bench.disk, bench.folder));
  await writer.write(unfenced(bench.disk), LARGE);
  await follower.read();
  Deno.renameSync(bench.path(NAME), bench.path("away"));
  let latest = LARGE;
  for (const partition of [7, 2999, 7]) {
    latest = withMoves(latest, partition);
    await writer.write(unfenced(bench.disk), latest);
    assert.deepEqual(await follower.readOrThrow(latest.assignmentVersion), latest);
  }
  assert.ok(Deno.statSync(bench.path(DELTA_NAME)).size < 1000);
  Deno.linkSync(bench.path("away"), bench.path(NAME));
  assert.deepEqual(await new AssignmentFile(bench.disk, bench.folder).readOrThrow(), latest);
});

storageTest("Any change but a few leader moves rewrites the whole assignment, superseding its delta", async (bench) => {
  const moved = withMoves(LARGE, 0);
  const changes: Partial<Assignment>[] = [
    withMoves(moved, 0, 2000),
    { controllerEpoch: 2 },
    { brokers: [{ id: "kaas-0", health: "alive", lastSeen: "", brokerEpoch: 1 }] },
    { topics: [{ name: "a", topicId: "id", revision: 1 }] },
    { partitions: topic("a", 3001) },
  ];
  for (const change of changes) {
    const [writer, follower] = [0, 1].map(() => new AssignmentFile(bench.disk, bench.folder));
    const changed = { ...withMoves(moved, 0), ...change };
    for (const version of [LARGE, moved, changed]) {
      await follower.read();
      await writer.write(unfenced(bench.disk), version);
    }
    assert.deepEqual([bench.json(NAME), await follower.readOrThrow(3)], [changed, changed]);
  }
});

storageTest("Damage to the base or the delta is detected, and the next write repairs it", async (bench) => {
  const open = () => new AssignmentFile(bench.disk, bench.folder);
  for (const name of [NAME, DELTA_NAME]) {
    for (const hasSuccessor of [false, true]) {
      const writer = open();
      for (const version of [LARGE, withMoves(LARGE, 0)]) await writer.write(unfenced(bench.disk), version);
      Deno.writeTextFileSync(bench.path(name), "{}");
      const mender = hasSuccessor ? open() : writer;
      await assert.rejects(mender.readOrThrow(), DamagedFileError);
      await mender.write(unfenced(bench.disk), withMoves(LARGE, 1));
      assert.deepEqual(await open().readOrThrow(), withMoves(LARGE, 1));
    }
  }
});
