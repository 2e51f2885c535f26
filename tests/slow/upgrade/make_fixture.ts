/** `deno task fixture`: keeps a data folder of this version, after a clean restart and then a crash. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { version } from "../../../lib/base/version.ts";
import { pathsIn } from "../../support/backup/support.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { FIXTURES, PASSWORD, serveFixture } from "./fixture.ts";

await withFolder(async (folder) => {
  await using served = await serveFixture(`${folder}/data`);
  const { broker, says, pay } = served;
  const withFile = (line: string, text: string) =>
    Deno.writeTextFile(`${folder}/input`, text).then(() => says(`${line} ${folder}/input`));
  await says("topics create orders payments gone secrets --config max.message.bytes=77777");
  await says("topics create prices --partitions 2 --config cleanup.policy=compact");
  for (const codec of ["none", "gzip", "snappy", "lz4", "zstd"]) {
    await withFile(`produce orders -k k -H a=b -z ${codec}`, codec);
  }
  await withFile("produce prices -p 1 -K:", "edam:3");
  await withFile("produce gone", "back");
  await withFile("produce secrets", "before\npassword\nafter");
  await pay("aborted", "abort");
  await pay("committed", "commit");
  await says("consume orders -g billing -n 4");
  await says("consume orders --share-group workers -n 3");
  await says("snapshots create before");
  await says("delete-records --topic orders --before-offset 1 --yes");
  await says("erase secrets:0 --offset 1 --yes");
  await says("topics delete gone --yes");
  await withFile("users create alice --consume prices --password-file", PASSWORD);
  await says("quotas alter --user alice --set producer_byte_rate=12345");
  await says("configs alter --all-brokers --set message.max.bytes=88888");
  await withFile("schemas register notes-value --type avro", '"string"');
  await says("topics create wide --partitions 12");
  await broker.terminate();
  await broker.restart();
  await withFile("produce orders -k k -H a=b", "last");
  await withFile("produce wide -K:", Array.from({ length: 100 }, (_, key) => `${key}:x`).join("\n"));
  await broker.kill();
  assert.notDeepEqual(pathsIn(`${folder}/data/wide`, /\.wal$/), [], "no record is in the write-ahead log");
  await Deno.mkdir(FIXTURES, { recursive: true });
  execFileSync("tar", ["-czf", `${FIXTURES}/${version}.tar.gz`, "--exclude=.ballast*", "-C", folder, "data"]);
});
