/** NFS 4.1 as Linux mounts it by default. kaas is made for this volume, so `test:full` runs this lab. */

import { labTest, LONG_LEASE_SECONDS, version4 } from "./suite.ts";

labTest("NFS with the default mount options", { leaseSeconds: LONG_LEASE_SECONDS }, version4);
