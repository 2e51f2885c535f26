/** Garbage collection of a repository in which a drill has a pin. */

import assert from "node:assert/strict";
import { backupStateFile } from "../../../../lib/backup/backup_state.ts";
import { SharedProgress } from "../../../../lib/backup/repository/progress.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { beforeEachCall } from "../../../support/volumes/intercept.ts";
import { BackupWorld } from "./backup_world.ts";

async function worldWithPin() {
  const clock = new SimulatedClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock });
  const world = await BackupWorld.open(disk, clock, 1);
  await world.append({ rolls: true });
  await world.backUp();
  await world.restore("drill");
  const { pins: [pin] } = (await backupStateFile(disk, "drill").readOrThrow())!;
  return { disk, world, pinPath: `${new URL(pin.url).pathname}/${pin.key}` };
}

Deno.test("A pin that is released at any step of a garbage collection is not reported as lost", async () => {
  for (let step = 1;; step++) {
    const { disk, world, pinPath } = await worldWithPin();
    let calls = 0;
    const leader = world.backupLeaderOn(beforeEachCall(disk, async () => {
      if (++calls === step) await disk.remove(pinPath);
    }));
    await leader.collectGarbage(new SharedProgress());
    assert.deepEqual(leader.state!.lost, [], `step ${step}`);
    if (calls < step) break;
  }
});

Deno.test("A damaged pin stops garbage collection", async () => {
  const { disk, world, pinPath } = await worldWithPin();
  const file = await disk.open(pinPath, "write");
  await file.truncate(30).finally(() => file.close());
  await assert.rejects(world.collectGarbageTwice(), /pins\/.* is damaged: garbage collection deletes nothing/);
});
