import assert from "node:assert/strict";
import { systemRandom } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { withUnservedLog } from "../../../lib/storage/unserved_log.ts";
import { Fence, LEADER_ROLE } from "../../../lib/volume/fence.ts";
import { batchOf, produce, storageTest } from "./support.ts";

storageTest("A deleted topic's log that loses its fence during its replay logs no warning", async (bench) => {
  const leader = await bench.takeOver(1);
  await produce(leader, batchOf(3));
  await bench.kill(leader);
  const { disk, clock, folder } = bench;
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
  await withUnservedLog({ disk, clock, logger, random: systemRandom }, folder, async (log) => {
    // As a new topic of that name does.
    await Fence.revoke(disk, folder, LEADER_ROLE);
    await log.relinquish();
    assert.equal(log.stalled?.kind, "superseded");
  });
  assert.deepEqual(warnings, []);
});
