/** Tiering on a volume that is short of space. */

import assert from "node:assert/strict";
import { latestCopies } from "../../../../lib/backup/segment_copies.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { BackupWorld } from "./backup_world.ts";

for (const retention of [{ localRetentionBytes: 1 }, { localRetentionMs: 60_000 }]) {
  Deno.test(`A segment that partly exceeds ${Object.keys(retention)} is tiered only if space is short`, async () => {
    const clock = new SimulatedClock();
    const disk = new SimulatedDisk({ random: new SeededRandom(1), clock });
    const world = await BackupWorld.open(disk, clock, 1);
    const { broker: { config, topics }, stores } = world;
    const log = await world.log();
    const unlimited = { localRetentionBytes: -1, localRetentionMs: -1 };
    const tiered = { ...defaultLogConfig, tiering: "on", indexIntervalBytes: 1, ...unlimited, ...retention } as const;
    log.applyConfig(tiered);
    for (const ageMs of [3_600_000, 3_000_000, 0]) {
      log.append(buildBatch({ timestamp: clock.wallMs() - ageMs, records: [{ value: "x" }] }), clock.wallMs());
    }
    await log.flush();
    const backUpAndTier = async (hasSpace: boolean): Promise<void> => {
      await world.backUp();
      const copiesOf = await latestCopies({ disk, config, stores, dataFolder: "data" });
      await log.tier({
        copies: copiesOf!(topics.get("t")!.topicId, 0),
        hasFreeSpace: () => Promise.resolve(hasSpace),
        confirmSettings: () => Promise.resolve(),
      });
    };
    for (const hasSpace of [true, true, false]) await backUpAndTier(hasSpace);
    assert.equal(log.localStartOffset, 0);
    await backUpAndTier(false);
    assert.equal(log.localStartOffset, 3);
    await world.assertServes(log, 0, 3);
  });
}
