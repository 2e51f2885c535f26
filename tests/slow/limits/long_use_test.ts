/** Topics and groups come and go on a volume with few inodes. Nobody is refused, and in `soak` nothing grows for an hour. */

import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { batchOf, WireClient } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { isFullSize } from "../../support/full_size.ts";
import { commit, scrape } from "../../support/metrics/scrape.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { mayMount, mountSmallVolume, unmountSmallVolume } from "../../support/volumes/small_volume.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const PARTITIONS = 12;
const [ROUNDS, ROUND_MS, INODES] = isFullSize ? [3600, 1000, 8192] : [60, 0, 2048];

Deno.test("Creating and deleting topics and groups leaks no resources", { ignore: !await mayMount() }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const dataFolder = cleanup.use(temporaryFolder()).path;
  assert.ok(await mountSmallVolume(dataFolder, 256 << 20, INODES));
  cleanup.defer(() => unmountSmallVolume(dataFolder));
  const healthPort = freePort();
  const broker = await startBroker({ dataFolder, flags: [`--health-listen=127.0.0.1:${healthPort}`] });
  cleanup.defer(() => broker.stop());
  using client = await LooseClient.connect(broker.port);
  const wire = new WireClient(client.raw);
  await wire.createTopic("steady");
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
    await wire.append("steady", batchOf(["a"]));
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
