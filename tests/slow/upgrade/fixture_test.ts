/** The data folder of every release is served. A released folder is never made again. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { globSync } from "node:fs";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { FIXTURES, hasErasures, serveFixture } from "./fixture.ts";

for (const { name } of Deno.readDirSync(FIXTURES)) {
  Deno.test(
    `The data folder ${name} is served, and written to`,
    () =>
      withFolder(async (folder) => {
        execFileSync("tar", ["-xzf", `${FIXTURES}/${name}`, "-C", folder]);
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
        if (hasErasures(name)) {
          await says("topics clone secrets former --snapshot before");
          for (const topic of ["secrets", "former"]) assert.equal(await says(`consume ${topic}`), "before\nafter\n");
        }
        assert.doesNotMatch(broker.logs(), /damaged|corrupt/i);
      }),
  );
}

Deno.test("Another broker replays the write-ahead log that a crash of 0.2.0 has left, and removes it", () =>
  withFolder(async (folder) => {
    execFileSync("tar", ["-xzf", "tests/golden/wal/0.2.0.tar.gz", "-C", folder]);
    const dataFolder = `${folder}/data`;
    await using cleanup = new AsyncDisposableStack();
    const broker = await startBroker({ dataFolder, settings: { "node.id": "1", "log.retention.ms": "-1" } });
    cleanup.defer(() => broker.stop());
    await until(() => globSync(".wal@kaas/0/*.wal", { cwd: dataFolder }).length === 0, "the old files to go", 60_000);
    const values = Array.from({ length: 40 }, (_, offset) => `${offset}\n`).join("");
    for (let index = 0; index < 12; index++) {
      const line = `consume t:${index} -b ${broker.bootstrap} --timeout 60`;
      const { out, err } = await run(line.split(" "), { nextStopSignal: () => new Promise(() => {}) });
      assert.equal(out, values, err);
    }
  }));
