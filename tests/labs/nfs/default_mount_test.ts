/** NFS 4.1 as Linux mounts it by default. kaas is made for this volume, so `test:full` runs the essential cases too. */

import { isFullSize } from "../../support/full_size.ts";
import { essentials, labTest, LONG_LEASE_SECONDS, version4 } from "./suite.ts";

labTest("NFS with the default mount options", { leaseSeconds: LONG_LEASE_SECONDS }, isFullSize ? version4 : essentials);
