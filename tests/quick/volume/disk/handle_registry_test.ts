import assert from "node:assert/strict";
import { AssertionError } from "../../../../lib/base/errors.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { HandleRegistry, type OpenAtUnlink } from "../../../support/volumes/handle_registry.ts";

async function registry(onOpenAtUnlink?: (found: OpenAtUnlink) => void): Promise<HandleRegistry> {
  const registry = new HandleRegistry(new SimulatedDisk({ random: new SeededRandom(1) }), onOpenAtUnlink);
  await registry.makeFolder("/t/0");
  return registry;
}

Deno.test("HandleRegistry lists the open files under a folder", async () => {
  const disk = await registry();
  const a = await disk.open("/t/0/a", "create");
  const again = await disk.open("/t/0/a", "read");
  const b = await disk.open("/t/b", "create");
  assert.deepEqual(disk.openPaths(), ["/t/0/a", "/t/0/a", "/t/b"]);
  assert.deepEqual(disk.openPaths("/t/0"), ["/t/0/a", "/t/0/a"]);
  assert.deepEqual(disk.openPaths("/t/0/"), ["/t/0/a", "/t/0/a"]);
  assert.deepEqual(disk.openPaths("/t/0/a"), ["/t/0/a", "/t/0/a"]);
  assert.deepEqual(disk.openPaths("/t/00"), []);
  for (const handle of [a, again, b, a]) await handle.close();
  assert.deepEqual(disk.openPaths(), []);
  assert.equal(disk.openCount, 0);
});

Deno.test("HandleRegistry rejects removing or replacing an open file", async () => {
  const disk = await registry();
  const handle = await disk.open("/t/0/a", "create");
  (await disk.open("/t/0/b", "create")).close();
  await assert.rejects(disk.remove("/t/0/a"), AssertionError);
  await assert.rejects(disk.remove("/t", { recursive: true }), AssertionError);
  await assert.rejects(disk.rename("/t/0/b", "/t/0/a"), AssertionError);
  await disk.remove("/t/0/b");
  await handle.close();
  await disk.remove("/t", { recursive: true });
});

Deno.test("HandleRegistry counts a file as open until its last sync or read has returned", async () => {
  const disk = await registry();
  const handle = await disk.open("/t/0/a", "create");
  await handle.write(0, new Uint8Array(10));
  const sync = handle.sync();
  const closed = handle.close();
  await sync;
  assert.deepEqual(disk.openPaths(), ["/t/0/a"]);
  await closed;
  assert.deepEqual(disk.openPaths(), []);

  const reader = await disk.open("/t/0/a", "read");
  const read = reader.read(0, new Uint8Array(10));
  const ended = reader.close();
  await read;
  assert.deepEqual(disk.openPaths(), ["/t/0/a"]);
  await ended;
  assert.deepEqual(disk.openPaths(), []);
});

Deno.test("HandleRegistry follows a folder that is renamed", async () => {
  const disk = await registry();
  const handle = await disk.open("/t/0/a", "create");
  await disk.rename("/t", "/u");
  assert.equal(handle.path, "/u/0/a");
  await assert.rejects(disk.remove("/u/0/a"), AssertionError);
  await handle.close();
  await disk.remove("/u/0/a");
});

Deno.test("HandleRegistry reports violations to a custom listener, and continues", async () => {
  const found: OpenAtUnlink[] = [];
  const disk = await registry((open) => found.push(open));
  const handle = await disk.open("/t/0/a", "create");
  await disk.remove("/t/0/a");
  assert.deepEqual(found, [{ operation: "remove", path: "/t/0/a", openPaths: ["/t/0/a"] }]);
  await handle.close();
});
