/**
 * Part of `deno task fixture`: keeps a base backup and incremental backups of this version, made while a transaction is
 * open.
 */

import { execFileSync } from "node:child_process";
import { version } from "../../../lib/base/version.ts";
import { archived, pathsIn } from "../../support/backup/support.ts";
import { until } from "../../support/processes/broker_process.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { BACKUP_FIXTURES, serveFixture } from "./fixture.ts";

await withFolder(async (folder) => {
  await Deno.mkdir(`${folder}/store`);
  await using served = await serveFixture(`${folder}/data`, {
    "backup.url": `file://${folder}/store`,
    "backup.interval.ms": "100",
    "remote.log.manager.task.interval.ms": "100",
    "log.cleaner.backoff.ms": "100",
  });
  const { says, pay } = served;
  const small = "--config segment.bytes=100";
  await says(`topics create clicks ${small} --config remote.storage.enable=true --config local.retention.bytes=1`);
  await says(`topics create prices ${small} --config cleanup.policy=compact --config min.cleanable.dirty.ratio=0`);
  await says("topics create payments");
  for (const record of ["edam:1", "edam:2", "brie:3", "feta:4"]) {
    await Deno.writeTextFile(`${folder}/input`, record);
    for (const topic of ["clicks", "prices"]) await says(`produce ${topic} -K: ${folder}/input`);
  }
  await Deno.writeTextFile(`${folder}/secrets`, "before\npassword\nafter");
  await says(`produce secrets ${folder}/secrets`);
  await says("consume clicks -g billing -n 2");
  await says("backup run");
  await until(() => pathsIn(`${folder}/data/clicks`, /\.remote$/).length === 3, "tiering");
  await until(async () => await says("consume prices") === "2\n3\n4\n", "compaction");
  await pay("committed", "commit");
  await pay("open", "commit", async () => {
    await says("backup run");
    await says(`produce late -K: ${folder}/input`);
    await says("erase secrets:0 --offset 1 --yes");
    await archived(served.broker);
    await Deno.mkdir(BACKUP_FIXTURES, { recursive: true });
    execFileSync("tar", ["-czf", `${BACKUP_FIXTURES}/${version}.tar.gz`, "-C", folder, "store"]);
  });
});
