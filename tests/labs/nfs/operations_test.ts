/** Backups, imports, memory limits and failures of the NFS server. Each needs a lab with settings of its own. */

import { survivesFullExport, survivesServerReboots } from "./failure_cases.ts";
import { backupsRestore, erasuresHold, fitsCgroup } from "./healthy_cases.ts";
import { importsThroughPowerCut } from "./import_case.ts";
import { STORE, switchesSitesAndBack } from "./standby_case.ts";
import { labTest } from "./suite.ts";

labTest(
  "Backups on NFS",
  {},
  {
    "a standby follows a load, and a planned switch there and back loses nothing": switchesSitesAndBack,
    "an erasure holds in restores, which count what they drop": erasuresHold,
    "a backup includes the partitions of other brokers, damage is healed, and a lost folder is restored":
      backupsRestore,
  },
  {
    "backup.url": STORE,
    "backup.interval.ms": "1000",
    "backup.base.interval.ms": "10000",
    "remote.log.manager.task.interval.ms": "2000",
  },
);
labTest(
  "An import on NFS",
  { clients: 4, leaseSeconds: 20 },
  { "the importing machine loses power, and another completes the import": importsThroughPowerCut },
);
labTest(
  "cgroup v2",
  { clients: 1 },
  { "a broker stays within its memory limit, and refuses to start with too small a limit": fitsCgroup },
  { "broker.session.timeout.ms": "60000" },
);
labTest(
  "An NFS server in trouble",
  { disk: "256M", leaseSeconds: 20 },
  {
    "no acknowledged record is lost when the server loses power twice": survivesServerReboots,
    "reads and deletions go on while the export is full, and writes resume afterwards": survivesFullExport,
  },
);
