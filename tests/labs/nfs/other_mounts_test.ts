/** The cases of the default mount, with other mount options. */

import { labTest, LONG_LEASE_SECONDS, version3, version4 } from "./suite.ts";

labTest("NFS with actimeo=0", { mount: "nfsvers=4.1,actimeo=0", leaseSeconds: LONG_LEASE_SECONDS }, version4);
labTest("NFS 3", { mount: "nfsvers=3" }, version3);
