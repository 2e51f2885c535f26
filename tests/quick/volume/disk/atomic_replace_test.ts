import assert from "node:assert/strict";
import { isTemporaryName } from "../../../../lib/partition_state.ts";
import {
  MAX_NAME_BYTES,
  replaceFile,
  replaceFiles,
  temporaryName,
} from "../../../../lib/volume/disk/atomic_replace.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { DamagedFileError, JsonFile } from "../../../../lib/volume/disk/json_file.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { NO_FAULTS } from "../../../support/simulation/simulated_handle.ts";
import { withOverrides } from "../../../support/volumes/intercept.ts";
import { readJson, replaceJson } from "../../../support/volumes/json_files.ts";

const encoder = new TextEncoder();

async function diskWith(content: string | null, seed: number): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
  await disk.makeFolder("/data");
  await disk.syncFolder("/");
  if (content !== null) await replaceFile(disk, "/data/state", encoder.encode(content));
  return disk;
}

async function contentOf(disk: SimulatedDisk): Promise<string | null> {
  try {
    return new TextDecoder().decode(await disk.readFile("/data/state"));
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return null;
    throw error;
  }
}

Deno.test("Temporary names are hidden, recognizable, unique and at most 255 bytes long", () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  const seen = new Set<string>();
  for (const name of ["a", "manifest.json", "x".repeat(255), "ä".repeat(127), `${"a".repeat(230)}€€€€€€€€`]) {
    for (let i = 0; i < 2; i++) {
      const temporary = temporaryName(disk, name);
      assert.ok(isTemporaryName(temporary), temporary);
      assert.ok(encoder.encode(temporary).byteLength <= MAX_NAME_BYTES, temporary);
      assert.ok(!temporary.includes("\ufffd"), temporary);
      seen.add(temporary);
    }
  }
  assert.equal(seen.size, 10);
});

Deno.test("A crash after any disk call of replaceFile() leaves the old or the new content", async () => {
  for (const old of [null, "old content"]) {
    for (let calls = 0, isLast = false; !isLast; calls++) {
      for (let seed = 0; seed < 40; seed++) {
        const disk = await diskWith(old, seed);
        disk.crashAfter(disk.operations + calls);
        if (calls === 0) disk.crash();
        const outcome = await replaceFile(disk, "/data/state", encoder.encode("the new content")).then(
          () => "done",
          (error) => {
            if (!(error instanceof DiskError)) throw error;
            return "failed";
          },
        );
        isLast = !disk.crashed;
        const left = await contentOf(disk.restart());
        if (outcome === "done") assert.equal(left, "the new content");
        else assert.ok(left === old || left === "the new content", `${left} after ${calls} calls, seed ${seed}`);
      }
    }
  }
});

Deno.test("A failed replaceFile() leaves the old or the new content, and no open handle", async () => {
  let failures = 0;
  for (let seed = 0; seed < 200; seed++) {
    const disk = await diskWith("old", seed);
    disk.faults = { ...NO_FAULTS, write: 0.2, sync: 0.2, open: 0.1, names: 0.1, noSpace: 0.1 };
    const failed = await replaceFile(disk, "/data/state", encoder.encode("new")).then(() => false, () => true);
    disk.faults = NO_FAULTS;
    assert.equal(disk.openHandles, 0);
    const left = await contentOf(disk);
    if (failed) failures++;
    assert.ok(failed ? left === "old" || left === "new" : left === "new", `${left}, seed ${seed}`);
    const after = await contentOf(disk.restart());
    assert.ok(failed ? after === "old" || after === "new" : after === "new", `${after} after restart, seed ${seed}`);
  }
  assert.ok(failures > 20, "the faults did not strike");
});

Deno.test("JsonFile returns null for a missing file, and the parsed value otherwise", async () => {
  const disk = await diskWith(null, 1);
  assert.equal(await readJson(disk, "/data/state", (json) => json), null);
  await replaceJson(disk, "/data/state", { epoch: 3 });
  assert.equal(await readJson(disk, "/data/state", (json) => (json as { epoch: number }).epoch), 3);
});

Deno.test("JsonFile names the file that is damaged", async () => {
  const invalid = new Uint8Array([0x22, 0xff, 0x22]);
  for (const content of [encoder.encode(""), encoder.encode('{"epoch":'), encoder.encode("\0\0\0"), invalid]) {
    const disk = await diskWith(null, 1);
    await replaceFile(disk, "/data/state", content);
    await assert.rejects(readJson(disk, "/data/state", (json) => json), (error) => {
      assert.ok(error instanceof DamagedFileError);
      assert.equal(error.path, "/data/state");
      return true;
    });
  }
  const disk = await diskWith("{}", 1);
  const refuse = () => {
    throw new Error("no epoch");
  };
  await assert.rejects(readJson(disk, "/data/state", refuse), DamagedFileError);
});

Deno.test("JsonFile propagates disk errors", async () => {
  const disk = await diskWith("{}", 1);
  disk.faults = { ...NO_FAULTS, read: 1 };
  await assert.rejects(readJson(disk, "/data/state", (json) => json), DiskError);
});

Deno.test("JsonFile retries a missing file only if the listing shows a replacement in progress", async () => {
  for (const sign of ["state", ".nfs00000000004", ".fuse_hidden0001", null]) {
    const disk = await diskWith('{"epoch": 3}', 5);
    let hiddenReads = 3;
    const hiding: Disk = withOverrides(disk, {
      readFile: (path) =>
        hiddenReads-- > 0 ? Promise.reject(new DiskError("not-found", "read", path)) : disk.readFile(path),
      list(path) {
        if (sign === "state") return disk.list(path);
        return Promise.resolve(sign === null ? [] : [{ name: sign, isFile: true, isFolder: false }]);
      },
    });
    const read = await readJson(hiding, "/data/state", (json) => (json as { epoch: number }).epoch);
    assert.equal(read, sign === null ? null : 3, String(sign));
  }
});

Deno.test("JsonFile reports a file as missing if only a stale temporary file exists", async () => {
  const disk = await diskWith(null, 6);
  (await disk.open(`/data/${temporaryName(disk, "state")}`, "create")).close();
  assert.equal(await readJson(disk, "/data/state", (json) => json), null);
});

Deno.test("A crash after any disk call of replaceFiles() leaves each file with its old or new content", async () => {
  const names = ["a", "b", "c"];
  const seen = new Set<string>();
  for (let calls = 1, isLast = false; !isLast; calls++) {
    for (let seed = 0; seed < 40; seed++) {
      const disk = await diskWith(null, seed);
      const filesOf = (content: string) =>
        names.map((name) => ({ path: `/data/${name}`, bytes: encoder.encode(content) }));
      await replaceFiles(disk, filesOf("old"));
      disk.crashAfter(disk.operations + calls);
      const done = await replaceFiles(disk, filesOf("new")).then(() => true, () => false);
      isLast = !disk.crashed;
      const restarted = disk.restart();
      const left = await Promise.all(names.map((name) => restarted.readFile(`/data/${name}`)));
      const contents = left.map((bytes) => new TextDecoder().decode(bytes));
      assert.ok(contents.every((content) => content === "new" || (!done && content === "old")), `${contents}`);
      seen.add(contents.join());
    }
  }
  // Nobody may count on their order.
  assert.ok(seen.has("old,new,old") && seen.has("new,old,new"), [...seen].join(" "));
});

Deno.test("replaceFiles() replaces nothing if its concurrent callback fails", async () => {
  const disk = await diskWith("old", 1);
  const fail = () => Promise.reject(new Error("no"));
  await assert.rejects(replaceFiles(disk, [{ path: "/data/state", bytes: encoder.encode("new") }], fail), /no/);
  assert.equal(await contentOf(disk), "old");
  assert.deepEqual((await disk.list("/data")).map(({ name }) => name), ["state"]);
});

Deno.test("A JSON file that is read again is parsed again only when its text has changed", async () => {
  const disk = await diskWith('{"x":1}', 1);
  const file = new JsonFile(disk, "/data/state", (json) => ({ of: json }));
  const first = await file.readOrThrow();
  await replaceFile(disk, "/data/state", encoder.encode('{"x":1}'));
  assert.equal(await file.readOrThrow(), first);
  await replaceFile(disk, "/data/state", encoder.encode("{"));
  await assert.rejects(file.readOrThrow(), DamagedFileError);
  await replaceFile(disk, "/data/state", encoder.encode('{"x":2}'));
  assert.deepEqual(await file.readOrThrow(), { of: { x: 2 } });
  await disk.remove("/data/state");
  assert.equal(await file.readOrThrow(), null);
});

Deno.test("A JSON file is written with a checksum, is readable without one, and no flipped bit changes its value undetected", async () => {
  for (const value of [{}, { retentionMs: -1, é: [12345], nested: {} }]) {
    const disk = await diskWith(JSON.stringify(value), 1);
    const read = () => new JsonFile(disk, "/data/state", (json) => json).read();
    assert.deepEqual((await read()).value, value);
    await replaceJson(disk, "/data/state", value);
    assert.deepEqual((await read()).value, value);
    assert.deepEqual(Object.keys(JSON.parse((await contentOf(disk))!)), [...Object.keys(value), "crc32"]);
    const bytes = await disk.readFile("/data/state");
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      await replaceFile(disk, "/data/state", bytes.with(bit >> 3, bytes[bit >> 3] ^ 1 << bit % 8));
      const content = await read();
      if (content.kind !== "damaged") assert.deepEqual(content.value, value, `bit ${bit}`);
    }
  }
});
