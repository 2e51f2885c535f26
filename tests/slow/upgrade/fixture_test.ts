/** The data folder of every release is served. A released folder is never made again. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { until } from "../../support/processes/broker_process.ts";
import { withFolder } from "../../support/processes/broker_task.ts";
import { FIXTURES, serveFixture } from "./fixture.ts";

for (const { name } of Deno.readDirSync(FIXTURES)) {
  Deno.test(
    `The data folder ${name} is served, and written to`,
    { sanitizeOps: false, sanitizeResources: false },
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
        assert.doesNotMatch(broker.logs(), /damaged|corrupt/i);
      }),
  );
}
