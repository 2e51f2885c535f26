/** The system calls of the thread that serves clients, as strace sees them. */

import assert from "node:assert/strict";
import { withCluster } from "../../support/brokers/cluster_case.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { hasSillyVolumes, sillyVolume } from "../../support/volumes/silly_volume.ts";
import { temporaryFile } from "../../support/volumes/temporary_folder.ts";
import { beginTransaction, read, settings, troubleTest, write } from "../cluster/trouble/support.ts";

const canTrace = isAvailable("strace", succeeds("strace", "true"));

troubleTest("The main thread makes no system call on a network volume", canTrace && hasSillyVolumes, async () => {
  const volume = await sillyVolume();
  using trace = temporaryFile("trace");
  // Only the main thread, with the path of each descriptor, and without the bytes of log lines.
  const wrapper = ["strace", "-D", "-y", "-s0", "-A", "-o", trace.path];
  const options = { brokerCount: 1, settings, dataFolder: `${volume.folder}/data`, optionsOf: () => ({ wrapper }) };
  try {
    await withCluster(options, async (cluster) => {
      const [broker] = cluster.brokers;
      await cluster.createTopic("orders", 1, { "segment.ms": "1" });
      await write(cluster, "orders", "first");
      await (await beginTransaction(broker, "orders", "second"))();
      await broker.kill();
      await broker.restart();
      await write(cluster, "orders", "third");
      assert.equal((await read(cluster, "orders", "group"))[0], "first");
      assert.equal(await broker.terminate(), 0);
    });
    const calls = (await Deno.readTextFile(trace.path)).split("\n");
    assert.ok(calls.some((call) => call.startsWith("accept4(")), "the traced thread serves the clients");
    assert.deepEqual(calls.filter((call) => call.includes(volume.folder)), []);
  } finally {
    await volume.unmount();
  }
});
