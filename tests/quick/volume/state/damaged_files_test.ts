/** The ways back from emptied files of topics, broker settings and quotas. */

import assert from "node:assert/strict";
import { findDamage } from "../../../../lib/admin/repair.ts";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { clusterIdOf } from "../../../../lib/cluster/membership/cluster_id.ts";
import type { Topic } from "../../../../lib/cluster/topics/topic_registry.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { type ClusterState, loadState } from "../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";

const FILES = ["t/.config.json", "__cluster/configs/brokers.json", "__cluster/configs/quotas.json"];
const withCopies = (files: readonly string[]) => files.flatMap((file) => [file, `${file}.copy`]);

/** Returns a volume with the topics `t` and `plain`, a broker setting and a quota. */
async function volume() {
  const clock = new SimulatedClock();
  const random = new SeededRandom(1);
  const disk = new SimulatedDisk({ random });
  const errors: string[] = [];
  const logger = { ...silentLogger, error: (message: string) => void errors.push(message) };
  const start = () => loadState({ disk, clock, random, logger, dataFolder: "data" });
  await disk.makeFolder("data/__cluster");
  await clusterIdOf({ disk, random, logger, clusterFolder: "data/__cluster" });
  const running = await start();
  const { topics } = running;
  for (const name of ["t", "plain"]) {
    await topics.create(
      name,
      () => ({ name, partitionCount: 1, replicationFactor: 1, overrides: new Map(), leaders: new Map() }),
    );
  }
  await topics.configure(topics.get("t")!, () => new Map([["retention.ms", 1e12]]));
  await running.configStore.alter("dynamic-default", () => new Map([["log.retention.ms", 2e12]]));
  await running.quotaStore.alter((table) =>
    table.altered({ user: "u" }, [{ key: "producer_byte_rate", value: 3, remove: false }])
  );
  running.configStore.start();
  running.quotaStore.start();
  return {
    disk,
    errors,
    start,
    running,
    async write(files: readonly string[], text = "") {
      for (const file of files) await replaceFile(disk, `data/${file}`, new TextEncoder().encode(text));
    },
    async maintain() {
      clock.advance(5000);
      await topics.reloadAll();
      await running.store.repair("t");
      await disk.settle();
    },
  };
}

function valuesOf({ topics, quotaStore }: ClusterState) {
  const retention = ["t", "plain"].map((name) => topics.get(name)?.settings["retention.ms"]);
  return [...retention, quotaStore.table.find("producer_byte_rate", "u", "")?.rate];
}

Deno.test("An emptied control file is read from its copy, and either is restored from the other", async () => {
  const { write, start, maintain, running } = await volume();
  const { topicId } = running.topics.get("t")!;
  for (const suffix of ["", ".copy", ""]) {
    await write([...FILES, "t/.topic-id.json"].map((file) => file + suffix));
    const state = await start();
    assert.deepEqual([valuesOf(state), state.topics.get("t")?.topicId], [[1e12, 2e12, 3], topicId]);
    await maintain();
  }
});

Deno.test("If config files and their copies are damaged, a running broker can rewrite them, and a new one disables retention", async () => {
  const { write, start, maintain, running, errors } = await volume();
  await write(withCopies(FILES));
  await maintain();
  assert.deepEqual(valuesOf(running), [1e12, 2e12, 3]);
  assert.equal(errors.filter((error) => error.includes("are damaged")).length, FILES.length);
  const started = await start();
  assert.deepEqual(valuesOf(started), [-1, -1, undefined]);
  assert.deepEqual(Array.from(started.topics.all(), ({ settings }) => settings["cleanup.policy"]), [[], []]);

  await running.topics.configure(running.topics.get("t")!, ({ overrides }) => overrides);
  await running.configStore.alter("dynamic-default", (values) => values);
  await running.quotaStore.alter((table) => table);
  assert.deepEqual(valuesOf(await start()), [1e12, 2e12, 3]);
});

Deno.test("An invalid stored retention.ms is treated as unlimited", async () => {
  const { write, start } = await volume();
  await write([FILES[0]], '{"retentionMs": "1x"}');
  assert.deepEqual(valuesOf(await start()), [-1, 2e12, 3]);
  await write([FILES[1]], '{"version": 1, "settings": {"log.retention.ms": "2x"}}');
  assert.deepEqual(valuesOf(await start()), [-1, -1, 3]);
});

Deno.test("A lost topic id comes from the assignment, or is replaced unless partitions elsewhere depend on it", async () => {
  const { write, start, running } = await volume();
  const { topicId } = running.topics.get("t")!;
  const afterLoss = async () => {
    await write(withCopies(["t/.topic-id.json"]));
    return (await start()).topics.get("t")?.topicId;
  };
  const replaced = await afterLoss();
  assert.ok(replaced !== undefined && replaced !== topicId);
  await write(["t/0/.location.json"], '{"folder": "other"}');
  assert.equal(await afterLoss(), undefined);
  await write(["__cluster/assignment.json"], JSON.stringify({ topics: [{ name: "t", topicId }] }));
  assert.equal(await afterLoss(), topicId);
});

Deno.test("A control file with a corrupt digit is read from its copy, and does not overwrite the copy", async () => {
  const { disk, write, start, maintain, running } = await volume();
  const { topicId } = running.topics.get("t")!;
  for (const file of [...FILES, "t/.topic-id.json"]) {
    const text = new TextDecoder().decode(await disk.readFile(`data/${file}`));
    const lastDigit = /\d(?=\D*$)/;
    await write([file], text.replace(lastDigit, (digit) => String(Number(digit) ^ 1)));
  }
  assert.deepEqual(valuesOf(await start()), [1e12, 2e12, 3]);
  await maintain();
  await write(FILES.map((file) => `${file}.copy`));
  const restarted = await start();
  assert.deepEqual([...valuesOf(restarted), restarted.topics.get("t")!.topicId], [1e12, 2e12, 3, topicId]);
});

/** Writes what the store reads of an assignment. */
function assign(disk: SimulatedDisk, { name, topicId }: Topic, partitionCount: number): Promise<void> {
  const partitions = Array.from({ length: partitionCount }, (_, partition) => ({ topic: name, partition }));
  return replaceJson(disk, "data/__cluster/assignment.json", { topics: [{ name, topicId }], partitions });
}

Deno.test("A running broker restores a topic's settings when their files are removed", async () => {
  const { disk, start, maintain, running } = await volume();
  for (const file of withCopies(["t/.config.json"])) await disk.remove(`data/${file}`);
  await maintain();
  for (const state of [running, await start()]) assert.deepEqual(valuesOf(state), [1e12, 2e12, 3]);
});

Deno.test("Settings that cannot be restored stay in effect, and fail no reload", async () => {
  const { disk, errors, running: { topics } } = await volume();
  for (const file of withCopies(["t/.config.json"])) await disk.remove(`data/${file}`);
  const open = disk.open.bind(disk);
  disk.open = (path, mode) =>
    path.includes(".config.json") ? Promise.reject(new DiskError("permission", "open", path)) : open(path, mode);
  await topics.reloadAll();
  assert.equal(topics.get("t")!.settings["retention.ms"], 1e12);
  assert.match(errors.join(), /could not be restored/);
});

Deno.test("A topic that has lost its dot files keeps its records, also at later starts", async () => {
  const { disk, errors, start, running } = await volume();
  await assign(disk, running.topics.get("t")!, 1);
  for (const file of withCopies(["t/.config.json", "t/.topic-id.json"])) await disk.remove(`data/${file}`);
  await replaceFile(disk, `data/t/0/${segmentStem(0, 0)}.log`, new Uint8Array(0));
  for (const _ of [1, 2]) assert.equal((await start()).topics.get("t")!.settings["retention.ms"], -1);
  assert.match(errors.join(), /topic settings may be lost/);
});

Deno.test("Assigned partitions whose folders are gone at the start are neither dropped nor created empty", async () => {
  const { disk, start, running } = await volume();
  await assign(disk, running.topics.get("t")!, 4);
  await disk.makeFolder("data/t/2");
  const { topics } = await start();
  await topics.reloadAll();
  assert.equal(topics.get("t")!.partitionCount, 4);
  assert.deepEqual((await disk.list("data/t")).filter(({ isFolder }) => isFolder).map(({ name }) => name), ["0", "2"]);
});

Deno.test("A topic that has lost its id files is not treated as deleted if its records are in other data folders", async () => {
  const { disk, write, running: { topics } } = await volume();
  const before = topics.get("t")!;
  await assign(disk, before, 1);
  await write(["t/0/.location.json"], '{"folder":"other"}');
  for (const file of withCopies(["t/.topic-id.json"])) await disk.remove(`data/${file}`);
  await topics.reloadAll();
  assert.equal(topics.get("t")?.topicId, before.topicId);
});

Deno.test("Retention is unlimited if config files and their copies are missing, also after a repair", async () => {
  const { disk, start, errors } = await volume();
  await disk.remove("data/__cluster/configs", { recursive: true });
  for (const file of withCopies([FILES[0]])) await disk.remove(`data/${file}`);
  const started = await start();
  assert.deepEqual([valuesOf(started), started.topics.lostConfigCount], [[-1, -1, undefined], 1]);
  assert.equal(started.topics.get("t")!.overrides.get("retention.ms"), -1);
  assert.equal(errors.splice(0).filter((error) => /missing.*kaas repair/.test(error)).length, FILES.length);
  for (const damage of await findDamage({ disk, random: new SeededRandom(1), dataFolder: "data" })) {
    await damage.repair!();
  }
  assert.deepEqual([valuesOf(await start()), errors], [[-1, -1, undefined], []]);
});

Deno.test("A topic whose folder is temporarily unavailable is not treated as deleted", async () => {
  const { disk, start, running: { topics } } = await volume();
  const deleted: string[] = [];
  topics.subscribe({ topicDeleted: ({ name }) => void deleted.push(name) });
  await disk.rename("data/t", "away");
  const other = (await start()).topics;
  await other.delete(other.get("plain")!);
  await topics.reloadAll();
  assert.deepEqual([topics.size, deleted], [0, ["plain"]]);
});
