/** A copy of a partition that loses its segments before its first takeover is reported without any client. */

import { BEGUN_NAME, CHECKPOINT_NAME } from "../../../lib/partition_state.ts";
import { backupTest } from "../../support/backup/backup_case.ts";
import { pathsIn, write } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

for (const witness of [BEGUN_NAME, CHECKPOINT_NAME]) {
  backupTest(`Health reports a restored partition of which only ${witness} is left`, {}, async ({ wire, store }) => {
    await wire.createTopic("t");
    await write(wire, "t", "ab");
    await admin("backup run", wire);
    using folder = temporaryFolder();
    await admin(`restore ${store.url} --data ${folder.path} --drill`);
    for (const path of pathsIn(`${folder.path}/t/0`, /./)) if (!path.endsWith(witness)) Deno.removeSync(path);
    await using restored = await WireBroker.start({ "log.dir": folder.path });
    await until(async () => /t\/0/.test((await tryAdmin("health", restored)).out), "the report", 20_000);
  });
}
