/** The data folder of every release is served. A released folder is never made again. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { until } from "../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { FIXTURES, serveFixture } from "./fixture.ts";

/** This folder's WAL has records, so 0.3.0 must serve it first. `0.2.0-stopped` is the same folder after a clean stop. */
const CRASHED = "0.2.0.tar.gz";
const COMMIT_OF_0_3_0 = "387aa5e5";

async function followAdvice(folder: string): Promise<void> {
  const dataFolder = `${folder}/data`;
  await assert.rejects(serveFixture(dataFolder), /run kaas 0.3.0 until it is gone/);
  execFileSync("sh", ["-ec", `git archive ${COMMIT_OF_0_3_0} deno.json deno.lock main.ts cli lib | tar -xC ${folder}`]);
  await using old = await serveFixture(dataFolder, {}, [Deno.execPath(), "run", "-A", `${folder}/main.ts`, "broker"]);
  await until(() => !existsSync(`${dataFolder}/.wal@kaas/0/c29a0449-1-0.wal`), "the WAL to be replayed", 60_000);
  await old.broker.terminate();
}

for (const { name } of Deno.readDirSync(FIXTURES)) {
  const ignore = name === CRASHED &&
    !isAvailable("the Git history of 0.3.0", succeeds("git", "cat-file", "-e", COMMIT_OF_0_3_0));
  Deno.test(
    `The data folder ${name} is served, and written to`,
    { ignore },
    () =>
      withFolder(async (folder) => {
        execFileSync("tar", ["-xzf", `${FIXTURES}/${name}`, "-C", folder]);
        if (name === CRASHED) await followAdvice(folder);
        await using served = await serveFixture(`${folder}/data`);
        const { broker, secured, says, pay } = served;
        assert.equal(
          await says("consume orders -f %o%k%h:%v,"),
          "1ka=b:gzip,2ka=b:snappy,3ka=b:lz4,4ka=b:zstd,5ka=b:last,",
        );
        assert.equal(await says("consume orders -g billing"), "zstd\nlast\n");
        assert.equal(await says("consume orders --share-group workers"), "lz4\nzstd\nlast\n");
        assert.equal(await says(`consume prices:1 -K: -b ${secured} --username alice`), "edam:3\n");
        assert.match(await says("configs describe --topic orders --all-brokers"), /77777.*all brokers\n.*88888/s);
        assert.match(await says("quotas list"), /alice.*12345/);
        await pay("later", "commit");
        await until(async () => await says("consume payments") === "committed\nlater\n", "the committed payments");
        await says("topics undelete gone");
        assert.equal(await says("consume gone"), "back\n");
        await says("topics clone orders old --snapshot before");
        assert.equal(await says("consume old"), "none\ngzip\nsnappy\nlz4\nzstd\n");
        if (name !== "0.1.0.tar.gz") {
          assert.match(await says("schemas show notes-value"), /"string"/);
          assert.equal(await says("consume wide"), "x\n".repeat(100));
        }
        assert.doesNotMatch(broker.logs(), /damaged|corrupt/i);
      }),
  );
}
