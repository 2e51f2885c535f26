/** Records go missing in a cluster without backups. Health must say so, and each way out in the docs must work. */

import assert from "node:assert/strict";
import { appendFileSync, globSync, readFileSync, renameSync, statSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { damage } from "../../../quick/storage/support.ts";
import { clusterTest } from "../../../support/brokers/cluster_case.ts";
import type { TestCluster } from "../../../support/brokers/cluster_load.ts";
import { adminText, isHealthy, tryAdmin } from "../../../support/processes/admin.ts";
import { type BrokerProcess, until } from "../../../support/processes/broker_process.ts";
import { ask, healthPortOf } from "../../../support/processes/health_checks.ts";
import { emptyWal } from "../../../support/volumes/empty_wal.ts";
import { onWire, read, settings, untilHealth } from "./support.ts";

const oneBroker = { brokerCount: 1, settings };

async function write(cluster: TestCluster, letters: string): Promise<void> {
  const leader = await cluster.leaderOf("t", 0);
  for (const letter of letters) {
    await onWire(leader, (wire) => wire.append("t", { records: [{ value: letter.padEnd(100) }] }));
  }
}

async function lettersOf(cluster: TestCluster, topic = "t"): Promise<string> {
  return (await cluster.readAll(topic, 0)).map(([, value]) => value.trim()).join("");
}

/** Writes the segments `ab`, `cd` and `ef` on the first broker. Resolves to their paths. */
async function threeSegments(cluster: TestCluster): Promise<string[]> {
  await cluster.createTopic("t", 1, { "segment.bytes": "400" }, 0);
  await write(cluster, "abcdef");
  return globSync(`${cluster.dataFolder}/t/0/*.log`).sort();
}

/** Moves a file or folder out of the way. Returns a function that puts it back. */
function moveAway({ dataFolder }: TestCluster, path: string): () => void {
  renameSync(path, `${dataFolder}/.away`);
  return () => renameSync(`${dataFolder}/.away`, path);
}

/** Waits until `kaas health` fails with this problem or, for null, succeeds. The metric must agree. */
async function untilReported(broker: BrokerProcess, problem: RegExp | null): Promise<void> {
  await until(async () => {
    const { code, out } = await tryAdmin("health", broker);
    const metrics = (await ask(healthPortOf(broker), "/metrics"))!.text;
    const isCounted = !/^kaas_damaged_segments\S* 0$/m.test(metrics);
    return problem === null ? !isCounted && await isHealthy(broker) : code !== 0 && isCounted && problem.test(out);
  }, `health: ${problem}`);
}

function repair({ dataFolder }: TestCluster): Promise<string> {
  return adminText(`repair --data ${dataFolder} --yes`);
}

const places = [
  ["oldest", "0 to 1", "cdefg"],
  ["middle", "2 to 3", "abefg"],
  ["newest", "4 (to \\d+|and later)", "abcdg"],
];

for (const [at, [place, offsets, rest]] of places.entries()) {
  for (const stop of ["terminate", "kill"] as const) {
    const name = `Health reports a missing ${place} segment after ${stop}, until that is put back or given up`;
    clusterTest(name, oneBroker, async (cluster) => {
      const [broker] = cluster.brokers;
      const isOffline = place === "newest";
      const problem = new RegExp(
        isOffline
          ? `4.log is missing.* to give up offsets ${offsets}`
          : `t/0 lacks offsets ${offsets}: run kaas repair`,
      );
      const path = (await threeSegments(cluster))[at];
      await broker[stop]();
      await emptyWal(cluster.dataFolder);
      const putBack = moveAway(cluster, path);
      await broker.restart();
      await untilReported(broker, problem);
      if (!isOffline) await write(cluster, "g");
      await broker.terminate();
      await broker.restart();
      await untilReported(broker, problem);

      putBack();
      if (isOffline && stop === "kill") {
        await untilReported(broker, /has offsets 4 to 5, but nothing shows/);
        await repair(cluster);
      }
      await untilReported(broker, null);
      if (isOffline) await write(cluster, "g");
      assert.equal(await lettersOf(cluster), "abcdefg");

      await broker.terminate();
      Deno.removeSync(path);
      await broker.restart();
      await untilReported(broker, new RegExp(`t/0 lacks offsets ${offsets}`));
      assert.match(await repair(cluster), new RegExp(`In t/0, .* gives up offsets ${offsets}`));
      await untilReported(broker, null);
      const { offset } = await onWire(broker, (wire) => wire.listOffset("t", -2));
      assert.equal((await cluster.readAll("t", 0, offset)).map(([, value]) => value.trim()).join(""), rest);
      assert.match(await repair(cluster), /Nothing needs a repair/);
    });
  }
}

clusterTest("Health reports a damaged batch that a consumer has met, also after a move", {
  brokerCount: 2,
  settings,
}, async (cluster) => {
  const [first, second] = cluster.brokers;
  const [path] = await threeSegments(cluster);
  await first.terminate();
  damage(path, 8);
  await cluster.spread("t", [second]);
  await until(
    () => onWire(second, async (wire) => (await wire.fetch("t", 0)).errorCode === ErrorCode.CORRUPT_MESSAGE),
    "the error",
  );
  await untilReported(second, /t\/0 lacks offsets 0 to 1/);
  await first.restart();
  await second.terminate();
  await untilReported(first, /t\/0 lacks offsets 0 to 1/);
  await adminText("delete-records --topic t:0 --before-offset 2 --yes", first);
  await until(async () => !/t\/0 lacks/.test((await tryAdmin("health", first)).out.split("\n\n")[0]), "health");
});

for (const isOpen of [true, false]) {
  const name = `The oldest segments of an ${
    isOpen ? "open" : "unopened"
  } log, removed by hand, are refused until they are deleted`;
  clusterTest(name, oneBroker, async (cluster) => {
    const [broker] = cluster.brokers;
    const paths = await threeSegments(cluster);
    await broker.terminate();
    await broker.restart();
    if (isOpen) await write(cluster, "g");
    for (const path of paths.slice(0, 2)) Deno.removeSync(path);
    const errorCode = async () => (await onWire(broker, (wire) => wire.fetch("t", 0))).errorCode;
    await until(async () => await errorCode() === ErrorCode.CORRUPT_MESSAGE, "the error");
    await untilReported(broker, /t\/0 lacks offsets 0 to 3/);
    await adminText("delete-records --topic t:0 --before-offset 4 --yes", broker);
    assert.deepEqual(
      await read(cluster, "t").then((lines) => lines.join("").replaceAll(" ", "")),
      isOpen ? "efg" : "ef",
    );
    await untilReported(broker, null);
  });
}

clusterTest(
  "An undeleted topic and a clone report the same losses, and accept the files",
  oneBroker,
  async (cluster) => {
    const [broker] = cluster.brokers;
    const [path] = await threeSegments(cluster);
    await broker.terminate();
    const putBack = moveAway(cluster, path);
    await broker.restart();
    for (const command of ["clone t copy", "delete t --yes", "undelete t"]) {
      await adminText(
        `topics ${command}`,
        broker,
      );
    }
    for (const topic of ["t", "copy"]) {
      await untilReported(broker, new RegExp(`${topic}/0 lacks offsets 0 to 1`));
    }
    await broker.terminate();
    putBack();
    await broker.restart();
    assert.equal(await lettersOf(cluster), "abcdef");
  },
);

for (const folder of ["t", "t/0"]) {
  clusterTest(`The folder ${folder} is served again if it is put back after a crash`, oneBroker, async (cluster) => {
    const [broker] = cluster.brokers;
    await threeSegments(cluster);
    await broker.kill();
    const putBack = moveAway(cluster, `${cluster.dataFolder}/${folder}`);
    await broker.restart();
    assert.notEqual((await onWire(broker, (wire) => wire.fetch("t", 0))).errorCode, ErrorCode.NONE);
    putBack();
    await cluster.spread("t", [broker]);
    assert.equal(await lettersOf(cluster), "abcdef");
    await untilHealth(broker, null);
  });
}

clusterTest("A snapshot and a clone keep their records when a torn tail is truncated", oneBroker, async (cluster) => {
  const [broker] = cluster.brokers;
  const path = (await threeSegments(cluster)).at(-1)!;
  await adminText("snapshots create before --topics t", broker);
  const { size } = statSync(path);
  await adminText("topics clone t early", broker);
  await broker.kill();
  appendFileSync(path, readFileSync(path).subarray(0, 90));
  await broker.restart();
  await write(cluster, "g");
  assert.deepEqual([statSync(path).size, statSync(path).nlink > 1], [size, true]);
  await adminText("topics clone t late --snapshot before", broker);
  const found = await Array.fromAsync(["t", "early", "late"], (topic) => lettersOf(cluster, topic));
  assert.deepEqual(found, ["abcdefg", "abcdef", "abcdef"]);
});
