/** Input for `test_runner_test.ts`: two tests without assertions, of which the leak check must fail the second. */

import { defaultLogConfig } from "../../../lib/storage/log/log_config.ts";
import type { Disk } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";
import { takeOverFolder } from "../../support/take_over.ts";
import { withOverrides } from "../../support/volumes/intercept.ts";
import { noSession } from "../../support/volumes/no_session.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";
import { batchOf, produce } from "../storage/support.ts";

function writeAndRelinquish(disk: Disk): Promise<void> {
  return withFolder(async (folder) => {
    const options = { leaderEpoch: 1, config: defaultLogConfig, clock: new SimulatedClock(), barrier: noSession };
    const log = await takeOverFolder(disk, folder, options);
    await produce(log, batchOf(1));
    await log.relinquish();
  });
}

Deno.test("closes its segment", () => writeAndRelinquish(realDisk));

Deno.test("leaves its segment open", () =>
  writeAndRelinquish(withOverrides(realDisk, {
    async open(path, mode, hints) {
      const handle = await realDisk.open(path, mode, hints);
      if (path.includes(".log")) handle.close = () => Promise.resolve();
      return handle;
    },
  })));
