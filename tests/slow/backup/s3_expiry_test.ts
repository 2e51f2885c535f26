/** Expiry in a bucket that may be versioned, where each deleted object leaves a marker that listings must pass. */

import assert from "node:assert/strict";
import { S3Mock } from "../../support/backup/s3_mock.ts";
import { archived, write } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("Expiry lists incremental backups from the last deleted one, also after a restart", async () => {
  using folder = temporaryFolder();
  await using s3 = new S3Mock(folder.path);
  const deleted: string[] = [];
  let listingsFromStart = 0;
  s3.intercept = ({ method, key, isListing, query }) => {
    if (!key.includes("/increments/")) return;
    if (method === "DELETE") deleted.push(key);
    if (isListing && !query.has("start-after")) listingsFromStart++;
  };
  const eager = { "backup.interval.ms": 20, "backup.sweep.interval.ms": 1, "backup.increment.retention.ms": 1 };
  await using wire = await WireBroker.start({ "backup.url": s3.url, ...eager }, { variables: s3.environment });
  await wire.createTopic("t");
  const expireOneMore = async (before = deleted.length) => {
    await wire.opened("t");
    await until(async () => {
      await write(wire, "t", "a");
      await archived(wire);
      await admin("backup run", wire);
      return deleted.length > before;
    }, "an expired incremental backup");
  };
  // The second expiry shows that the first has been recorded.
  for (let round = 0; round < 2; round++) await expireOneMore();
  await wire.restart();
  listingsFromStart = 0;
  await expireOneMore();
  assert.equal(listingsFromStart, 0);
});
