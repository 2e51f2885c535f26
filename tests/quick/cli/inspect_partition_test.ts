/** What `kaas admin inspect-partition` reports. */

import assert from "node:assert/strict";
import { segmentStem } from "../../../lib/partition_state.ts";
import { sealCrc } from "../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../lib/protocol/records/concatenate.ts";
import { run } from "../../support/processes/command_line.ts";
import { batch, fillLong, LONG_BYTES, output, stem, withPartition } from "../../support/volumes/inspected_partition.ts";

Deno.test("inspect-partition prints the high watermark and the segments, and modifies no file", async () => {
  await withPartition(fillLong, async (data) => {
    const before = await output("find", [data, "-printf", "%p %s %T@ %C@\n"]);
    const { code, out, err } = await run(["admin", "inspect-partition", "orders/3", "--data", data]);
    assert.deepEqual([code, err], [0, ""]);
    assert.match(out, /^high watermark {2}4 \(manifest\)$/m);
    assert.match(out, new RegExp(`^${stem} +sealed +2 +0 +4 +${LONG_BYTES} +8 +12$`, "m"));
    assert.match(out, new RegExp(`^${segmentStem(2, 4)} +active +2 +4 +– +\\d+ +– +–$`, "m"));
    assert.match(out, /^a takeover would\n {2}check \d+ bytes/m);
    assert.equal(await output("find", [data, "-printf", "%p %s %T@ %C@\n"]), before);
  });
});

Deno.test("inspect-partition accepts TOPIC/PARTITION or a folder, and exits with 1 if it is missing", async () => {
  await withPartition(fillLong, async (data) => {
    const environment = { KAAS_DATA: data };
    const commands = [["orders/3", "--data", data], [`${data}/orders/3`], [`${data}/orders/3/`]];
    const outs = [(await run(["admin", "inspect-partition", "orders/3", "--json"], { environment })).out];
    for (const command of commands) outs.push((await run(["admin", "inspect-partition", ...command, "--json"])).out);
    assert.deepEqual(outs.map((out) => JSON.parse(out).highWatermark), [4, 4, 4, 4]);
    const missing = await run(["admin", "inspect-partition", "orders/4", "--data", data]);
    assert.deepEqual(
      [missing.code, missing.err],
      [1, `kaas admin inspect-partition: no partition at ${data}/orders/4\n`],
    );
  });
});

Deno.test("inspect-partition --verify names the exact position of corruption, and exits with 1", async () => {
  const size = batch(0).length;
  const fill = async (folder: string) => {
    const bytes = new Uint8Array([...batch(0), ...batch(2), ...batch(4)]);
    bytes[size + 65] ^= 1;
    await Deno.writeFile(`${folder}/${stem}.log`, bytes);
  };
  await withPartition(fill, async (data) => {
    const text = await run(["admin", "inspect-partition", "orders/3", "--data", data, "--verify"]);
    assert.equal(text.code, 1);
    assert.match(
      text.out,
      new RegExp(`CORRUPT: ${stem}\\.log at byte ${size}, ${size} bytes, offset 2: checksum of the batch at offset 2`),
    );
    const json = await run(["admin", "inspect-partition", "orders/3", "--data", data, "--verify", "--json"]);
    assert.deepEqual([json.code, JSON.parse(json.out).verification.damages[0].position], [1, size]);
    assert.equal((await run(["admin", "inspect-partition", "orders/3", "--data", data])).code, 0);
  });
});

const malformed = batch(2);
malformed[malformed.length - 1] = 1; // header count −1
sealCrc(malformed);
for (
  const [what, batches, line] of [
    [
      "a malformed batch and how to skip it",
      [batch(0), malformed, batch(4)],
      /MALFORMED: .*offsets 2 to 3: .*--before-offset 4/,
    ],
    ["a corrupt base offset", [batch(0), batch(4098), batch(4)], /LOST: offsets 2 to 3[^]*CORRUPT: .*base offset 4098/],
    ["a segment that ends early", [batch(0)], /LOST: offsets 2 to 5: .* is shortened or damaged/],
  ] as const
) {
  Deno.test(`inspect-partition --verify names ${what}, and exits with 1`, () =>
    withPartition(async (folder) => {
      await Deno.writeFile(`${folder}/${stem}.log`, concatenate([...batches]));
      await Deno.writeFile(`${folder}/${segmentStem(2, 6)}.log`, batch(6));
    }, async (data) => {
      const { code, out } = await run(["admin", "inspect-partition", "orders/3", "--data", data, "--verify"]);
      assert.match(out, line);
      assert.equal(code, 1);
    }));
}

Deno.test("Without checkpoints, a merged segment counts as missing only if the topic does not compact", async () => {
  const names = [0, 2, 4].map((offset) => `${segmentStem(2, offset)}.log`);
  const fill = async (folder: string) => {
    await Deno.writeFile(`${folder}/${names[0]}`, new Uint8Array([...batch(0), ...batch(2)]));
    await Deno.writeFile(`${folder}/${names[2]}`, batch(4));
    const manifest = { epoch: 2, highWatermark: 6, logStartOffset: 0, segments: names };
    await Deno.writeTextFile(`${folder}/manifest.json`, JSON.stringify(manifest));
  };
  await withPartition(fill, async (data) => {
    const verify = () => run(["admin", "inspect-partition", "orders/3", "--data", data, "--verify"]);
    assert.match((await verify()).out, /is missing/);
    await Deno.writeTextFile(`${data}/orders/.config.json`, JSON.stringify({ cleanupPolicy: ["compact"] }));
    const { code, out } = await verify();
    assert.doesNotMatch(out, /is missing/);
    assert.equal(code, 0);
  });
});
