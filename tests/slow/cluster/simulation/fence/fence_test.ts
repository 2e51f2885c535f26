/** The fence itself, and four fences that are broken on purpose. */

import assert from "node:assert/strict";
import { basename } from "node:path/posix";
import type { Disk } from "../../../../../lib/volume/disk/disk.ts";
import { exists } from "../../../../../lib/volume/disk/exists.ts";
import { Fence, FencedError } from "../../../../../lib/volume/fence.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import { isOwnerName } from "../../../../support/volumes/fenced_names.ts";
import { withOverrides } from "../../../../support/volumes/intercept.ts";
import { assertFenced } from "./late_owner.ts";

const files = (...names: string[]) => names.map((name) => ({ path: `/t/${name}`, bytes: Uint8Array.of(1) }));

type Flaw = (disk: Disk) => Partial<Disk>;

/** Races all kinds of change against a successor, and against the next topic of the same name. */
async function raceAll(flaw: Flaw = () => ({})): Promise<void> {
  const flawed = (disk: Disk) => withOverrides(disk, flaw(disk));
  const acquire = (disk: Disk, topicId: string, epoch: number) =>
    Fence.acquire(disk, "/t", { role: "leader", epoch, topicId, verify: () => exists(disk, `/t/${topicId}`) });
  for (const isRecreated of [false, true]) {
    await assertFenced(async ({ ownerDisk, rivalDisk }) => {
      await rivalDisk.makeFolder("/t/old");
      await (await acquire(rivalDisk, "old", 0)).replace(files("a", "b", "c"));
      let successor: Fence;
      return {
        async act() {
          await using fence = await acquire(flawed(ownerDisk), "old", 1);
          await fence.replace(files("a", "b"));
          await fence.create("/t/d");
          await fence.move("/t/b", "/t/e");
          await fence.remove(["/t/c", "/t/missing"]);
        },
        async rival() {
          if (isRecreated) {
            await rivalDisk.rename("/t", "/deleted");
            await Fence.revoke(rivalDisk, "/deleted", "leader");
            await rivalDisk.makeFolder("/t/new");
          }
          successor = await acquire(flawed(rivalDisk), isRecreated ? "new" : "old", isRecreated ? 0 : 2);
          const found = successor.entries.filter(({ name }) => name === "b" || name === "e");
          assert.equal(found.length, isRecreated ? 0 : 1, "a move loses no file");
          await successor.replace(files("a", "b", "c"));
        },
        check: () => successor.check(),
      };
    });
  }
}

Deno.test("A folder's former owner cannot change its files once a successor has fenced it", () => raceAll());

const canaries: Record<string, Flaw> = {
  "revokes by rename": (disk) => ({
    remove: (path) => isOwnerName(basename(path)) ? disk.rename(path, `/${basename(path)}`) : disk.remove(path),
  }),
  "keeps temporaries": (disk) => ({
    list: async (path) => (await disk.list(path)).filter(({ name }) => !name.endsWith(".tmp")),
  }),
  "checks before the temporary exists"(disk) {
    let own: string;
    return {
      makeFolder: (path, options) => disk.makeFolder(own = path, options),
      open: async (path, mode) => (await disk.refresh(own), disk.open(path, mode)),
      refresh: () => Promise.resolve(),
    };
  },
  "does not verify the topic": (disk) => ({ stat: () => disk.stat("/t") }),
};

for (const [name, flaw] of Object.entries(canaries)) {
  Deno.test(`The simulation detects a fence that ${name}`, () => assert.rejects(raceAll(flaw), /late change of/));
}

Deno.test("Fence.acquire() fences only the same role, even at an equal epoch, and release() cleans up", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeFolder("/t");
  const acquire = (role: string, epoch: number) => Fence.acquire(disk, "/t", { role, epoch });
  const first = await acquire("7", 5);
  const other = await acquire("77", 1);
  const temporary = other.temporaryFor("/t/77.json");
  await (await other.disk.open(temporary, "create")).close();
  await assert.rejects(acquire("7", 4), FencedError);
  await first.replace(files("7.json"));
  const second = await acquire("7", 5);
  await assert.rejects(first.replace(files("7.json")), FencedError);
  await assert.rejects(first.remove(["/t/7.json"]), FencedError);
  await assert.rejects(first.open("/t/7.json", "read"), FencedError);
  await other.install([{ temporary, path: "/t/77.json" }]);
  for (const fence of [second, other]) await fence.release();
  assert.deepEqual([(await disk.list("/t")).map(({ name }) => name), disk.openHandles], [["7.json", "77.json"], 0]);
});
