import assert from "node:assert/strict";
import { proposeClusterId } from "../../../../lib/cluster/membership/cluster_id.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { intercept } from "../../../support/volumes/intercept.ts";

Deno.test("The loser of a race for the cluster ID finds the winner's, although NFS has cached that there is none", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeFolder("/cluster");
  await proposeClusterId(disk, "/cluster", "first");
  let isCached = true;
  const caching = intercept(disk, async ({ name, args: [path], proceed }) => {
    if (name === "list" && path === "/cluster") isCached = false;
    if (name === "list" && path === "/cluster/id" && isCached) throw new DiskError("not-found", name, path);
    return await proceed();
  });
  assert.equal(await proposeClusterId(caching, "/cluster", "second"), "first");
});
