/** Records and schemas in files as people save them, and limits that a setting cannot raise. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";

const start = (wire: WireBroker, command: string, ...input: (string | Uint8Array)[]) =>
  startCommand(`127.0.0.1:${wire.port}`, command, input);

async function recordsOf(wire: WireBroker, topic: string): Promise<unknown[]> {
  const lines = (await start(wire, `consume ${topic} --json`).output()).split("\n").slice(0, -1);
  return lines.map((line) => JSON.parse(line)).map(({ key, value }) => [key, value]);
}

Deno.test("produce gives the same records with a byte order mark, UTF-16, CRLF and blank lines", async () => {
  await using wire = await WireBroker.start();
  const text = "\ufeffa,Zürich 🙂\r\n\r\nb,\r\n \r\n";
  const files = [Buffer.from(text), Buffer.from(text, "utf16le"), Buffer.from(text, "utf16le").swap16()];
  const inputs = files.flatMap((file) => [[file], Array.from(file, (byte) => Uint8Array.of(byte))]);
  for (const [at, chunks] of inputs.entries()) {
    assert.equal((await start(wire, `produce t${at} -f %k,%v\\n -Z`, ...chunks).ended).code, 0);
    assert.deepEqual(await recordsOf(wire, `t${at}`), [["a", "Zürich 🙂"], ["b", null]]);
  }
});

Deno.test("produce --raw keeps every byte", async () => {
  await using wire = await WireBroker.start();
  await start(wire, "produce t --raw", Uint8Array.of(0xff, 0xfe, 10), "a\r\n\n").output();
  assert.deepEqual(await recordsOf(wire, "t"), [[null, { base64: "//4=" }], [null, "a\r"], [null, ""]]);
});

Deno.test("produce writes nothing of a file with a fault, and names its line", async () => {
  await using wire = await WireBroker.start();
  const good = '{"value":"a:b"}\n\n';
  const faults: [string, string, RegExp][] = [
    ["", "Zürich", /not UTF-8 text.*--raw/],
    [" -f %k:%v", "c", /does not match/],
    [" --json", '{"Key":"k","value":"v"}', /unknown field "Key", did you mean "key"/],
    [" --json", `${"[".repeat(50_000)}1234567890123456${"]".repeat(50_000)}`, /nested more than 500 deep/],
  ];
  for (const [flags, line, problem] of faults) {
    await Deno.writeFile(`${wire.folder}/input`, Buffer.from(`${good}${line}\n`, "latin1"));
    const { code, err } = await start(wire, `produce t ${wire.folder}/input${flags}`).ended;
    assert.match(err, problem);
    assert.match(err, /input, line 3: .*\(0 records acknowledged\)/);
    assert.equal(code, 1);
  }
  assert.match((await start(wire, "consume t").ended).err, /there is no topic t/);
});

Deno.test("produce --json takes headers as pairs, and consume refuses a time in place of an offset", async () => {
  await using wire = await WireBroker.start();
  await start(wire, "produce t --json", '{"value":"v","headers":[["a","1"],["b",null]]}').output();
  assert.equal(await start(wire, "consume t -f %h").output(), "a=1,b");
  for (const time of ["1769860800", "1769860800000"]) {
    assert.match((await start(wire, `consume t --from ${time}`).ended).err, /for the time, write @1769860800000\n/);
  }
  assert.match((await start(wire, "consume t --from 20260131").ended).err, /for the time, write 2026-01-31\n/);
});

Deno.test("schemas register reads A.AVSC in UTF-16, and refuses a file that does not decode", async () => {
  await using wire = await WireBroker.start();
  const schema = '{"type":"record","name":"A","fields":[{"name":"city","type":"string","default":"Zürich"}]}';
  const register = async (bytes: Uint8Array) => {
    await Deno.writeFile(`${wire.folder}/A.AVSC`, bytes);
    return await start(wire, `schemas register a ${wire.folder}/A.AVSC`).ended;
  };
  assert.match((await register(Buffer.from(schema, "latin1"))).err, /A.AVSC: line 1 is not UTF-8/);
  assert.equal((await register(Buffer.from(`\ufeff${schema}`, "utf16le"))).code, 0);
  assert.match(await start(wire, "schemas show a").output(), /Zürich/);
});

Deno.test("A broker warns of a size limit above the bound on batches", async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, child: () => logger, warn: (text: string) => void warnings.push(text) };
  await using wire = await WireBroker.start({ "message.max.bytes": 524288000 }, { logger });
  await wire.createTopic("large", { "max.message.bytes": "524288000" });
  const settings = warnings.flatMap((text) => /^(\S+) is above the bound on batches/.exec(text)?.[1] ?? []);
  assert.deepEqual(settings, ["message.max.bytes", "max.message.bytes"]);
});
