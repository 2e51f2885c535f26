/** Clients take turns at the change lock. */

import assert from "node:assert/strict";
import { runAsClient } from "../../../../lib/base/client.ts";
import { systemClock } from "../../../../lib/base/clock.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../../support/brokers/cluster_state.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

Deno.test("One user's flood of metadata changes does not starve another user of the change lock", async () => {
  using temporary = temporaryFolder();
  const dataFolder = temporary.path;
  const { lock } = stateOptions({ disk: realDisk, clock: systemClock, dataFolder });
  for (const keyOf of [() => "tokens", (at: number) => `topic ${at}`]) {
    let done = 0;
    const change = (client: string, key: string) =>
      runAsClient(client, () => lock.run(key, () => Promise.resolve(done++)));
    const flood = Array.from({ length: 200 }, (_, at) => change("User:nobody", keyOf(at)));
    assert.ok(await change("User:admin", "tokens") <= 1);
    await Promise.all(flood);
  }
  await lock.stop();
});
