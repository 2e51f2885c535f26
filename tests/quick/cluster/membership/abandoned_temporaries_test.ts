import assert from "node:assert/strict";
import { removeAbandonedTemporaries } from "../../../../lib/cluster/membership/abandoned_temporaries.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

const FOLDER = "/data/__cluster";

Deno.test("Only temporary files older than a day are removed", async () => {
  const clock = new SimulatedClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock });
  const make = async (...names: string[]) => {
    for (const name of names) await (await disk.open(`${FOLDER}/${name}`, "create")).close();
  };
  await disk.makeFolder(`${FOLDER}/brokers`);
  await make(".cluster.json.abc-1.tmp", "cluster.json", "brokers/.1.json.abc-2.tmp", "brokers/1.json", "mine.tmp");
  clock.advance(24 * 3600 * 1000);
  await make("brokers/.1.json.def-1.tmp");
  clock.advance(1000);
  await removeAbandonedTemporaries(disk, clock, FOLDER);
  const names = async (folder: string) => (await disk.list(folder)).map(({ name }) => name);
  assert.deepEqual(await names(FOLDER), ["brokers", "cluster.json", "mine.tmp"]);
  assert.deepEqual(await names(`${FOLDER}/brokers`), [".1.json.def-1.tmp", "1.json"]);
  await removeAbandonedTemporaries(disk, clock, "/nowhere");
});
