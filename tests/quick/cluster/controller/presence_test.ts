import assert from "node:assert/strict";
import { acquirePresence } from "../../../../lib/cluster/controller/presence.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { ManualClock, storageTest } from "../../storage/support.ts";

storageTest(
  "A controller removes the leases of controllers that stopped, or died long ago",
  async ({ disk, folder }) => {
    const clock = new ManualClock();
    const volume = {
      disk,
      clock,
      dataFolder: folder,
      machine: { host: "h", bootMs: 0 },
      durationMs: 4000,
    };
    const start = (name: string) => acquirePresence(volume, new SeededRandom(1), name);
    const leases = `${folder}/__cluster/controllers`;
    await disk.makeFolder(leases);
    await start("dead");
    await start("silent");
    await (await start("stopped")).stop();
    clock.wallMs = () => Date.now();
    const longAgo = new Date(Date.now() - 2 * 3_600_000);
    await Deno.utime(`${leases}/dead.json`, longAgo, longAgo);
    await start("new");
    assert.deepEqual(
      new Set((await disk.list(leases)).map(({ name }) => name.replace(".owner.", "").split(".")[0])),
      new Set(["new", "silent"]),
    );
  },
);
