/**
 * Topics, groups, transactions, producers and connections come and go. Nobody is refused, a client leaves no memory
 * behind, and in `soak` nothing grows for an hour.
 */

import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { writeHeapSnapshot } from "node:v8";
import { mapLimited } from "../../../lib/base/async/map_limited.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { FORGOTTEN_MS, makeVisit, shortMemory, visits } from "../../support/brokers/passing_clients.ts";
import { batchOf, WireBroker, WireClient } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { isFullSize } from "../../support/full_size.ts";
import { commit, scrape } from "../../support/metrics/scrape.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { mayMount, mountSmallVolume, unmountSmallVolume } from "../../support/volumes/small_volume.ts";
import { temporaryFile, temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const PARTITIONS = 12;
const [ROUNDS, ROUND_MS, INODES] = isFullSize ? [3600, 1000, 8192] : [60, 0, 2048];

const VISITS = 200;

/** Counts this process's live objects, functions and strings. Unlike its bytes, they do not grow with compiled code. */
function countObjects(): number {
  using file = temporaryFile("heap.json");
  writeHeapSnapshot(file.path);
  const { snapshot: { meta }, nodes } = JSON.parse(Deno.readTextFileSync(file.path));
  const counted = ["object", "closure", "string"].map((type) => meta.node_types[0].indexOf(type));
  let count = 0;
  for (let at = 0; at < nodes.length; at += meta.node_fields.length) if (counted.includes(nodes[at])) count++;
  return count;
}

for (const kind of Object.keys(visits)) {
  Deno.test(`No object is left behind by ${kind}, on partitions that nobody reads`, async () => {
    // The tests' own clock keeps cancelled timers until they are due.
    await using wire = await WireBroker.start(shortMemory, { clock: systemClock });
    await wire.createTopic("t", {}, 2);
    for (const partition of [0, 1]) await wire.opened("t", partition);
    const counts: number[] = [];
    // Caches grow at first. Only a leak grows in every round.
    while (counts.length < 2 || counts.at(-1)! - counts.at(-2)! >= VISITS / 2) {
      assert.ok(counts.length < 6, `objects after each round of ${VISITS}: ${counts}`);
      const names = Array.from({ length: VISITS }, (_, index) => `client-${counts.length}-${index}`);
      await mapLimited(names, 20, (name) => makeVisit(kind, { port: wire.port, name, topic: "t", partitions: 2 }));
      await sleep(FORGOTTEN_MS);
      counts.push(countObjects());
    }
  });
}

Deno.test("Topics, groups and clients that come and go leak no resources", { ignore: !await mayMount() }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const dataFolder = cleanup.use(temporaryFolder()).path;
  assert.ok(await mountSmallVolume(dataFolder, 256 << 20, INODES));
  cleanup.defer(() => unmountSmallVolume(dataFolder));
  const healthPort = freePort();
  const broker = await startBroker({
    dataFolder,
    settings: shortMemory,
    flags: [`--health-listen=127.0.0.1:${healthPort}`],
  });
  cleanup.defer(() => broker.stop());
  using client = await LooseClient.connect(broker.port);
  const wire = new WireClient(client.raw);
  await wire.createTopic("steady", { "retention.ms": "60000", "segment.ms": "10000" });
  await wire.opened("steady");

  const used = { bytes: [] as number[], inodes: [] as number[], heap: [] as number[] };
  for (let round = 0; round < ROUNDS; round++) {
    const pause = sleep(ROUND_MS);
    const name = `passing-${round}`;
    await wire.createTopic(name, {}, PARTITIONS);
    for (let partition = 0; partition < PARTITIONS; partition++) {
      await until(async () => {
        const { errorCode } = await wire.produce(name, batchOf(["a"]), { partition });
        assert.ok(
          errorCode === ErrorCode.NONE || errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER,
          `${name}: ${errorCode}`,
        );
        return errorCode === ErrorCode.NONE;
      }, `${name} to open`);
    }
    await commit([broker], name, name, new Array(PARTITIONS).fill(1));
    // Every other group is left to vanish with its topic.
    if (round % 2 === 0) await client.call("DeleteGroups", { groupsNames: [name] });
    await wire.deleteTopic(name);
    for (const kind of Object.keys(visits)) {
      await makeVisit(kind, { port: broker.port, name: `visitor-${round}`, topic: "steady", partitions: 1 });
    }
    const { bsize, blocks, bfree, files, ffree } = statfsSync(dataFolder);
    used.bytes.push(bsize * (blocks - bfree));
    used.inodes.push(files - ffree);
    used.heap.push((await scrape(healthPort)).kaas_heap_used_bytes);
    if (round % 300 === 299) console.log(`${round + 1} of ${ROUNDS} rounds`);
    await pause;
  }
  await until(() => broker.logs().includes("purging a deleted topic"), "a shortage");
  assert.doesNotMatch(broker.logs(), /is full/);
  if (!isFullSize) return;
  for (const [name, samples] of Object.entries(used)) {
    // The least values leave out garbage, and the deleted topics that are about to give way.
    const sixths = [0, 1, 2, 3, 4, 5].map((at) => Math.min(...samples.slice(at * ROUNDS / 6, (at + 1) * ROUNDS / 6)));
    console.log(name, sixths);
    assert.ok(sixths[5] < 1.1 * sixths[2], `${name}: ${sixths}`);
  }
});
