/** The backup of every release is restored. A released backup is never made again. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { admin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { BACKUP_FIXTURES, hasErasures, serveFixture } from "./fixture.ts";

for (const { name } of Deno.readDirSync(BACKUP_FIXTURES)) {
  Deno.test(`The backup ${name} is verified, restored, and backed up again`, async () => {
    using folder = temporaryFolder();
    execFileSync("tar", ["-xzf", `${BACKUP_FIXTURES}/${name}`, "-C", folder.path]);
    const url = `${folder.url}/store`;
    const dataFolder = `${folder.path}/data`;
    await admin(`backup verify ${url}`);
    await admin(`restore ${url} --data ${dataFolder} --wait 1ms --yes`);
    assert.deepEqual([...Deno.readDirSync(`${dataFolder}/__cluster`)].filter(({ name }) => /^secret/.test(name)), []);
    if (name === "0.1.0.tar.gz") {
      const starting = serveFixture(dataFolder).then(({ broker }) => broker.stop());
      await assert.rejects(starting, /lacks the former settings.*--set restore.waived.settings=all/);
    }
    await using served = await serveFixture(dataFolder, { "backup.url": url, "restore.waived.settings": "all" });
    const { says, pay } = served;
    assert.equal(await says("consume clicks"), "1\n2\n3\n4\n");
    assert.equal(await says("consume clicks -g billing"), "3\n4\n");
    assert.equal(await says("consume prices -f %o:%k=%v,"), "1:edam=2,2:brie=3,3:feta=4,");
    if (name !== "0.1.0.tar.gz") assert.equal(await says("consume late"), "4\n");
    if (hasErasures(name)) assert.equal(await says("consume secrets"), "before\nafter\n");
    await pay("later", "commit");
    await until(async () => await says("consume payments") === "committed\nlater\n", "the committed payments");
    await says("backup run");
    await says("backup verify");
  });
}
