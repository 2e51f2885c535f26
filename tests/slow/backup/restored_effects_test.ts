/** What a change destroys while a restored cluster still has its records only in the object store. */

import { backupTest } from "../../support/backup/backup_case.ts";
import { assertRefused, write } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin } from "../../support/processes/admin.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

backupTest(
  "A lower retention.bytes asks first, although the records are not downloaded yet",
  {},
  async ({ wire, store }) => {
    await wire.createTopic("t", { "segment.bytes": "100" });
    for (const values of ["a", "b", "c"]) await write(wire, "t", values);
    await admin("backup run", wire);
    using folder = temporaryFolder();
    await admin(`restore ${store.url} --data ${folder.path} --drill`);
    const settings = { "log.dir": folder.path, "remote.log.manager.task.interval.ms": 3_600_000 };
    await using restored = await WireBroker.start(settings);
    await assertRefused(/up to 3 records/, "topics alter t --config retention.bytes=100", restored);
  },
);
