/**
 * What every {@link Disk} does alike, whatever is behind it. What survives a crash is not here: only a simulated disk can
 * show that.
 */

import assert from "node:assert/strict";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { type Disk, DiskError, type DiskErrorKind, type FileHandle } from "../../../../lib/volume/disk/disk.ts";
import { putFiles, writeThrough } from "../../../../lib/volume/disk/write_through.ts";
import { readJson, replaceJson } from "../../../support/volumes/json_files.ts";

/** A disk, and an empty folder on it that is the test's own. */
export interface DiskUnderTest {
  readonly disk: Disk;
  readonly folder: string;
  /** Handles open on the disk now. */
  openHandles(): number;
  dispose(): Promise<void>;
}

/** Returns a handle of a new file that can also read, unlike the handle that creates a file. */
export async function openEmpty(disk: Disk, path: string): Promise<FileHandle> {
  await (await disk.open(path, "create")).close();
  return await disk.open(path, "write");
}

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const bytesOf = (string: string) => new TextEncoder().encode(string);

async function refuses(kind: DiskErrorKind, run: () => unknown): Promise<void> {
  await assert.rejects(async () => await run(), (error) => {
    assert.ok(error instanceof DiskError, `not a DiskError: ${error}`);
    assert.equal(error.kind, kind, error.message);
    return true;
  });
}

async function write(disk: Disk, path: string, content: string): Promise<void> {
  const handle = await disk.open(path, "create");
  await handle.write(0, bytesOf(content));
  await handle.close();
}

type Case = (under: DiskUnderTest) => Promise<void>;

const cases: Readonly<Record<string, Case>> = {
  "a new file is empty, and reads back what is written at any position": async ({ disk, folder }) => {
    const handle = await openEmpty(disk, `${folder}/a`);
    assert.equal(await handle.size(), 0);
    await handle.write(0, bytesOf("hello"));
    await handle.write(8, bytesOf("world"));
    await handle.write(1, bytesOf("E"));
    assert.equal(await handle.size(), 13);
    const into = new Uint8Array(20);
    assert.equal(await handle.read(0, into), 13);
    assert.equal(text(into.subarray(0, 13)), "hEllo\0\0\0world");
    await handle.close();
    assert.equal(text(await disk.readFile(`${folder}/a`)), "hEllo\0\0\0world");
  },

  "a write-through needs its file and its folder, and leaves nothing open": async ({ disk, folder, openHandles }) => {
    const fileWrite = { path: `${folder}/a`, requiredFolder: `${folder}/owner`, position: 2, bytes: bytesOf("LLO!") };
    await write(disk, fileWrite.path, "hello");
    await refuses("not-found", () => writeThrough(disk, fileWrite));
    assert.equal(text(await disk.readFile(fileWrite.path)), "hello");
    await disk.makeFolder(fileWrite.requiredFolder);
    await refuses("not-found", () => writeThrough(disk, { ...fileWrite, path: `${folder}/b` }));
    await writeThrough(disk, fileWrite);
    assert.equal(text(await disk.readFile(fileWrite.path)), "heLLO!");
    assert.equal(openHandles(), 0);
  },

  "a put replaces no file without its folder, and leaves nothing open": async ({ disk, folder, openHandles }) => {
    const requiredFolder = `${folder}/owner`;
    const put = (content: string) => {
      const files = ["a", "b"].map((name) => ({
        path: `${folder}/${name}`,
        temporary: `${folder}/${name}.${content}`,
        bytes: bytesOf(content + name),
      }));
      return putFiles(disk, { files, requiredFolder });
    };
    const contentOf = async (name: string) => text(await disk.readFile(`${folder}/${name}`));
    await write(disk, `${folder}/a`, "old");
    await refuses("not-found", () => put("deposed"));
    assert.equal(await contentOf("a"), "old");
    await disk.makeFolder(requiredFolder);
    await put("new");
    assert.deepEqual([await contentOf("a"), await contentOf("b")], ["newa", "newb"]);
    assert.equal(openHandles(), 0);
  },

  "a read ends early only at the end of the file": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "0123456789");
    const handle = await disk.open(`${folder}/a`, "read");
    const into = new Uint8Array(4);
    assert.equal(await handle.read(3, into), 4);
    assert.equal(text(into), "3456");
    assert.equal(await handle.read(8, into), 2);
    assert.equal(text(into.subarray(0, 2)), "89");
    assert.equal(await handle.read(10, into), 0);
    assert.equal(await handle.read(50, into), 0);
    assert.equal(await handle.read(0, new Uint8Array(0)), 0);
    await handle.close();
  },

  "asynchronous reads of one handle do not disturb each other": async ({ disk, folder }) => {
    const content = Uint8Array.from({ length: 100_000 }, (_, i) => i % 251);
    await replaceFile(disk, `${folder}/a`, content);
    const handle = await disk.open(`${folder}/a`, "read");
    const reads = Array.from({ length: 20 }, async (_, i) => {
      const into = new Uint8Array(5000);
      assert.equal(await handle.read(i * 4321, into), 5000);
      assert.deepEqual(into, content.slice(i * 4321, i * 4321 + 5000));
    });
    await Promise.all(reads);
    await handle.close();
  },

  "operations on one handle, including close, run in the order of their calls": async ({ disk, folder }) => {
    const handle = await openEmpty(disk, `${folder}/a`);
    const into = new Uint8Array(8);
    const asked = [
      handle.write(0, bytesOf("one")),
      handle.sync(),
      handle.write(3, bytesOf("two")),
      handle.read(0, into),
      handle.truncate(4),
      handle.size(),
      handle.close(),
    ];
    const answers = await Promise.all(asked);
    assert.deepEqual([answers[3], answers[5]], [6, 4]);
    assert.equal(text(into.subarray(0, 6)), "onetwo");
    assert.equal(text(await disk.readFile(`${folder}/a`)), "onet");
  },

  "truncation cuts, and extends with zeros": async ({ disk, folder }) => {
    const handle = await disk.open(`${folder}/a`, "create");
    await handle.write(0, bytesOf("0123456789"));
    await handle.truncate(4);
    assert.equal(await handle.size(), 4);
    await handle.truncate(6);
    await handle.write(6, bytesOf("x"));
    await handle.sync();
    await handle.close();
    assert.equal(text(await disk.readFile(`${folder}/a`)), "0123\0\0x");
  },

  "open fails to create an existing file, or to read or write a missing one": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "x");
    await refuses("exists", () => disk.open(`${folder}/a`, "create"));
    await refuses("not-found", () => disk.open(`${folder}/b`, "write"));
    await refuses("not-found", () => disk.open(`${folder}/b`, "read"));
    await refuses("not-found", () => disk.open(`${folder}/none/b`, "create"));
    await refuses("not-found", () => disk.open(`${folder}/a/b`, "read"));
  },

  "a handle for writing keeps the content and reads too": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "abc");
    const handle = await disk.open(`${folder}/a`, "write");
    const into = new Uint8Array(3);
    assert.equal(await handle.read(0, into), 3);
    await handle.write(3, bytesOf("def"));
    await handle.close();
    assert.equal(text(into), "abc");
    assert.equal(text(await disk.readFile(`${folder}/a`)), "abcdef");
  },

  "a closed handle rejects all I/O, and closing twice is harmless": async ({ disk, folder, openHandles }) => {
    const before = openHandles();
    const handle = await disk.open(`${folder}/a`, "create");
    assert.equal(openHandles(), before + 1);
    await handle.close();
    await handle.close();
    assert.equal(openHandles(), before);
    await refuses("closed", () => handle.read(0, new Uint8Array(1)));
    await refuses("closed", () => handle.write(0, new Uint8Array(1)));
    await refuses("closed", () => handle.truncate(0));
    await refuses("closed", () => handle.size());
    await refuses("closed", () => handle.sync());
  },

  "a handle opened for reading does not write": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "x");
    const handle = await disk.open(`${folder}/a`, "read");
    await assert.rejects(() => handle.write(0, bytesOf("y")), DiskError);
    await handle.close();
    assert.equal(text(await disk.readFile(`${folder}/a`)), "x");
  },

  "a folder lists its names in order": async ({ disk, folder }) => {
    await disk.makeFolder(`${folder}/b`);
    for (const name of ["c", "a", "D"]) await write(disk, `${folder}/${name}`, "");
    assert.deepEqual(await disk.list(folder), [
      { name: "D", isFile: true, isFolder: false },
      { name: "a", isFile: true, isFolder: false },
      { name: "b", isFile: false, isFolder: true },
      { name: "c", isFile: true, isFolder: false },
    ]);
    assert.deepEqual(await disk.list(`${folder}/b`), []);
    await refuses("not-found", () => disk.list(`${folder}/none`));
    await refuses("not-found", () => disk.list(`${folder}/a`));
  },

  "stat tells size and kind": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "12345");
    const { size, isFolder } = await disk.stat(`${folder}/a`);
    assert.deepEqual({ size, isFolder }, { size: 5, isFolder: false });
    assert.equal((await disk.stat(folder)).isFolder, true);
    await refuses("not-found", () => disk.stat(`${folder}/none`));
  },

  "a missing file is not found": async ({ disk, folder }) => {
    await refuses("not-found", () => disk.readFile(`${folder}/none`));
    await refuses("not-found", () => disk.remove(`${folder}/none`));
    await refuses("not-found", () => disk.remove(`${folder}/none`, { recursive: true }));
    await refuses("not-found", () => disk.rename(`${folder}/none`, `${folder}/b`));
    await refuses("not-found", () => disk.syncFolder(`${folder}/none`));
  },

  "makeFolder creates parents, is idempotent, and fails on a file": async ({ disk, folder }) => {
    await disk.makeFolder(`${folder}/a/b/c`);
    await disk.makeFolder(`${folder}/a/b/c`);
    assert.deepEqual((await disk.list(`${folder}/a/b`)).map(({ name }) => name), ["c"]);
    await write(disk, `${folder}/file`, "");
    await refuses("exists", () => disk.makeFolder(`${folder}/file`));
  },

  "a rename replaces a file, and moves a folder with all in it": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "new");
    await write(disk, `${folder}/b`, "old");
    await disk.rename(`${folder}/a`, `${folder}/b`);
    assert.equal(text(await disk.readFile(`${folder}/b`)), "new");
    await disk.makeFolder(`${folder}/x/y`);
    await disk.makeFolder(`${folder}/z`);
    await write(disk, `${folder}/x/y/f`, "deep");
    await disk.rename(`${folder}/x`, `${folder}/z/moved`);
    assert.equal(text(await disk.readFile(`${folder}/z/moved/y/f`)), "deep");
    assert.deepEqual((await disk.list(folder)).map(({ name }) => name), ["b", "z"]);
    await disk.makeFolder(`${folder}/w`);
    await refuses("not-empty", () => disk.rename(`${folder}/w`, `${folder}/z`));
  },

  "removing a non-empty folder requires the recursive option": async ({ disk, folder }) => {
    await disk.makeFolder(`${folder}/a/b`);
    await write(disk, `${folder}/a/b/f`, "x");
    await refuses("not-empty", () => disk.remove(`${folder}/a`));
    await disk.remove(`${folder}/a`, { recursive: true });
    assert.deepEqual(await disk.list(folder), []);
    await disk.makeFolder(`${folder}/a`);
    await disk.remove(`${folder}/a`);
    await write(disk, `${folder}/f`, "x");
    await disk.remove(`${folder}/f`);
    assert.deepEqual(await disk.list(folder), []);
  },

  "the handle that created a file can write it after a rename, but cannot read it": async ({ disk, folder }) => {
    const handle = await disk.open(`${folder}/a`, "create", { finalPath: `${folder}/b` });
    await disk.rename(`${folder}/a`, `${folder}/b`);
    await handle.write(0, bytesOf("kept"));
    await assert.rejects(handle.read(0, new Uint8Array(1)), { path: `${folder}/b` });
    await handle.close();
    assert.equal(text(await disk.readFile(`${folder}/b`)), "kept");
  },

  "an open handle still reads its file after a rename": async ({ disk, folder }) => {
    const handle = await openEmpty(disk, `${folder}/a`);
    await handle.write(0, bytesOf("kept"));
    await disk.rename(`${folder}/a`, `${folder}/b`);
    const into = new Uint8Array(4);
    assert.equal(await handle.read(0, into), 4);
    assert.equal(text(into), "kept");
    await handle.close();
    assert.equal(text(await disk.readFile(`${folder}/b`)), "kept");
  },

  "syncFolder succeeds on an existing folder": async ({ disk, folder }) => {
    await write(disk, `${folder}/a`, "x");
    await disk.syncFolder(folder);
  },

  "space reports free bytes between zero and the total": async ({ disk, folder }) => {
    const { freeBytes, totalBytes } = await disk.space(folder);
    assert.ok(totalBytes > 0 && freeBytes >= 0 && freeBytes <= totalBytes, `${freeBytes} of ${totalBytes}`);
  },

  "replaceFile leaves the new content, and no temporary file or handle": async ({ disk, folder, openHandles }) => {
    const before = openHandles();
    await replaceFile(disk, `${folder}/state`, bytesOf("one"));
    await replaceFile(disk, `${folder}/state`, bytesOf("two"));
    assert.equal(text(await disk.readFile(`${folder}/state`)), "two");
    await replaceJson(disk, `${folder}/json`, { a: 1 });
    assert.deepEqual(await readJson(disk, `${folder}/json`, (json) => json), { a: 1 });
    assert.deepEqual((await disk.list(folder)).map(({ name }) => name), ["json", "state"]);
    assert.equal(openHandles(), before);
  },

  "a failed replaceFile leaves no temporary file or handle": async ({ disk, folder, openHandles }) => {
    const before = openHandles();
    await disk.makeFolder(`${folder}/taken/by`);
    await assert.rejects(replaceFile(disk, `${folder}/taken`, bytesOf("x")), DiskError);
    await refuses("not-found", () => replaceFile(disk, `${folder}/none/state`, bytesOf("x")));
    assert.deepEqual((await disk.list(folder)).map(({ name }) => name), ["taken"]);
    assert.equal(openHandles(), before);
  },

  "many replacements of one file at a time leave one of the contents": async ({ disk, folder }) => {
    const contents = Array.from({ length: 8 }, (_, i) => `content ${i}`);
    await Promise.all(contents.map((content) => replaceFile(disk, `${folder}/state`, bytesOf(content))));
    assert.ok(contents.includes(text(await disk.readFile(`${folder}/state`))));
    assert.deepEqual((await disk.list(folder)).map(({ name }) => name), ["state"]);
  },
};

/** Registers the suite for one implementation. */
export function testDisk(name: string, make: () => Promise<DiskUnderTest>): void {
  for (const [sentence, run] of Object.entries(cases)) {
    Deno.test(`${name}: ${sentence}`, async () => {
      const under = await make();
      try {
        await run(under);
      } finally {
        await under.dispose();
      }
    });
  }
}
