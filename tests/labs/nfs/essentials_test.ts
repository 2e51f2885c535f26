/** The NFS cases that each change must pass. They put little load on the machine, and so run beside other tests. */

import { labTest, LONG_LEASE_SECONDS, openHandles, powerCut } from "./suite.ts";

labTest("NFS with the default mount options", { leaseSeconds: LONG_LEASE_SECONDS }, { ...openHandles, ...powerCut });
