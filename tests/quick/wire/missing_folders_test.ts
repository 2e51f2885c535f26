/** Folders that go missing while the broker is stopped. */

import assert from "node:assert/strict";
import { readdirSync, rmdirSync } from "node:fs";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const health = async (wire) => (await tryAdmin("health", wire)).out;

Deno.test("A topic that vanishes while the broker is stopped is reported until it is back, or given up", async () => {
  using aside = temporaryFolder();
  await using wire = await WireBroker.start();
  for (const topic of ["back", "gone", "deleted"]) await wire.createTopic(topic);
  await adminText("topics delete deleted --purge --yes", wire);
  await wire.restart(() => {
    for (const topic of ["back", "gone"]) Deno.renameSync(`${wire.folder}/${topic}`, `${aside.path}/${topic}`);
  });
  assert.match(await health(wire), /degraded[^]*2 topics vanished from the volume/);
  // By now the assignment no longer has these topics.
  await wire.restart(() => Deno.renameSync(`${aside.path}/back`, `${wire.folder}/back`));
  assert.match(await health(wire), /1 topic vanished from the volume \(gone\)/);
  assert.match(await adminText(`repair --yes --data ${wire.folder}`), /gone[^]*The topic's folder is missing/);
  await until(async () => !/vanished from/.test(await health(wire)), "the broker to notice the repair");
});

Deno.test("A data folder whose empty folders were dropped, as git does, is whole", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", {}, 3);
  await wire.append("t", batchOf(["a"]));
  await wire.restart(() => {
    const entries = readdirSync(wire.folder, { recursive: true, withFileTypes: true });
    const folders = entries.filter((entry) => entry.isDirectory()).map((one) => `${one.parentPath}/${one.name}`);
    for (const folder of folders.sort().reverse()) if (readdirSync(folder).length === 0) rmdirSync(folder);
  });
  assert.doesNotMatch(await adminText(`repair --yes --data ${wire.folder}`), /t\/[12]/);
  await wire.append("t", batchOf(["b"]), { partition: 2 });
  assert.deepEqual((await admin("topics describe t", wire))[0].partitions.map((one) => one.logEndOffset), [1, 0, 1]);
});

Deno.test("A backup folder that is not mounted is named as such", async () => {
  using store = temporaryFolder();
  await using wire = await WireBroker.start({ "backup.url": `${store.url}/unmounted/kaas` });
  const { code, err } = await tryAdmin("backup run", wire);
  assert.match(err, /the folder \S+unmounted\S* does not exist; create it, or mount it/);
  assert.equal(code, 1);
});
