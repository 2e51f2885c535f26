import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFile, temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const time = Date.UTC(2024, 1, 29, 12);

async function dump(bytes: Uint8Array, ...flags: string[]) {
  using file = temporaryFile("segment.log", bytes);
  return await run(["admin", "dump-segment", file.path, ...flags]);
}

function segment(): Uint8Array {
  const plain = buildBatch({
    baseOffset: 5,
    leaderEpoch: 3,
    compression: Compression.gzip,
    producerId: 12,
    producerEpoch: 1,
    baseSequence: 40,
    records: [
      { timestamp: time, key: "k", value: "line\nbreak", headers: [{ key: "h", value: null }] },
      { timestamp: time + 1, key: null, value: Uint8Array.of(0xff, 0) },
    ],
  });
  const marker = buildEndTransactionMarker(
    { result: "abort", producerId: 12, producerEpoch: 1, coordinatorEpoch: 0 },
    time,
  );
  marker[7] = 7;
  return new Uint8Array([...plain, ...marker]);
}

Deno.test("dump-segment prints one line per batch, and the records with --records", async () => {
  const { code, out, err } = await dump(segment(), "--records");
  assert.equal(err, "");
  assert.equal(code, 0);
  const lines = out.split("\n");
  assert.deepEqual(lines[0].replace(/\d+ bytes/, "N bytes").split("  "), [
    "position 0",
    "offsets 5–6",
    "2 records",
    "N bytes",
    "epoch 3",
    "createTime 2024-02-29T12:00:00.000Z to 2024-02-29T12:00:00.001Z",
    "gzip",
    "producer 12 epoch 1 sequence 40",
  ]);
  assert.equal(lines[1], '  offset 5  2024-02-29T12:00:00.000Z  key "k"  value "line\\nbreak"  headers {"h": null}');
  assert.equal(lines[2], "  offset 6  2024-02-29T12:00:00.001Z  key null  value 0xff00");
  assert.match(lines[3], /^position \d+ {2}offsets 7–7 {2}1 records .* transactional {2}abort marker$/);
});

Deno.test("dump-segment --json prints one object per batch, with binary values in base64", async () => {
  const { out } = await dump(segment(), "--records", "--json");
  const [first, second] = out.trimEnd().split("\n").map((line) => JSON.parse(line));
  assert.equal(first.baseOffset, 5);
  assert.equal(first.compression, "gzip");
  assert.deepEqual(first.records[0].headers, [{ key: "h", value: null }]);
  assert.deepEqual(first.records[1].value, { base64: "/wA=" });
  assert.equal(second.marker, "abort");
  assert.equal((await dump(segment(), "--json")).out.includes('"records":'), false);
});

Deno.test("dump-segment prints the position and fault of a corrupt batch, continues, and exits with 1", async () => {
  const bytes = segment();
  bytes[70] ^= 1;
  const { code, out } = await dump(bytes);
  assert.equal(code, 1);
  assert.match(
    out,
    /^position 0 {2}\d+ bytes are not a valid batch \(corrupt\): checksum of the batch at offset 5 is /,
  );
  assert.match(out, /\nposition \d+ {2}offsets 7–7 /);
});

Deno.test("dump-segment reports a truncated last batch, but exits with 0", async () => {
  const { code, out } = await dump(segment().slice(0, -1));
  assert.equal(code, 0);
  assert.match(out, /\nposition \d+ {2}\d+ bytes are not a valid batch \(tail\): the batch has \d+ bytes/);
});

Deno.test("dump-segment with several files names each in a heading, or in each batch with --json", async () => {
  using folder = temporaryFolder();
  const paths = [`${folder.path}/a.log`, `${folder.path}/b.log`];
  for (const path of paths) await Deno.writeFile(path, segment());
  const { out } = await run(["admin", "dump-segment", ...paths]);
  const lines = out.split("\n");
  assert.deepEqual([lines[0], lines[3]], paths.map((path) => `${path}:`));
  const json = (await run(["admin", "dump-segment", "--json", ...paths])).out.trimEnd().split("\n");
  assert.deepEqual(json.map((line) => JSON.parse(line).file), [paths[0], paths[0], paths[1], paths[1]]);
});

Deno.test("dump-segment names a missing file on stderr, and exits with 1", async () => {
  const { code, out, err } = await run(["admin", "dump-segment", "/nowhere/x.log"]);
  assert.deepEqual({ code, out }, { code: 1, out: "" });
  assert.equal(err, "kaas admin dump-segment: cannot read /nowhere/x.log: not-found\n");
});

Deno.test("dump-segment --committed prints what a read_committed consumer gets, and fails for an open transaction", async () => {
  const producer = (producerId) => ({ producerId, producerEpoch: 0, baseSequence: 0, isTransactional: true });
  const batch = (value, fields = {}) => buildBatch({ ...fields, records: [{ timestamp: time, key: null, value }] });
  const end = (producerId, result) =>
    buildEndTransactionMarker({ result, producerId, producerEpoch: 0, coordinatorEpoch: 0 }, time);
  const batches = [
    batch("aborted", producer(1)),
    batch("first", producer(2)),
    batch("plain"),
    end(1, "abort"),
    batch("second", producer(1)),
    end(2, "commit"),
    end(1, "commit"),
  ];
  batches.forEach((bytes, offset) => bytes[7] = offset);
  const values = async (count) => {
    const { code, out } = await dump(Buffer.concat(batches.slice(0, count)), "--committed", "--records", "--json");
    return [code, ...out.trim().split("\n").map((line) => JSON.parse(line).records[0].value)];
  };
  assert.deepEqual(await values(7), [0, "first", "plain", "second"]);
  assert.deepEqual(await values(6), [1, "first", "plain"]);
});
