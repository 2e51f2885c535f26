import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/clock.ts";
import { ClusterSecret } from "../../../../lib/security/authentication/cluster_secret.ts";
import { stateOptions } from "../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

Deno.test("The error for a secret that cannot be created names the cause, and the next use tries again", async () => {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeFolder("data/__cluster");
  const options = stateOptions({ disk, clock: systemClock, dataFolder: "data" });
  const secret = new ClusterSecret(options);
  disk.capacityBytes = 0;
  await assert.rejects(secret.derive("brokers"), /secret\.json.*no-space/);
  disk.capacityBytes = Infinity;
  assert.equal((await secret.derive("brokers")).length, 32);
  await options.lock.stop();
});
