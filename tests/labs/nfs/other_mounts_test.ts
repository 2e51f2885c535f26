/** Other mount options, each with the cases in which it can differ from the default mount. */

import { checkVolumePasses, labTest, LONG_LEASE_SECONDS, openHandles, powerCut, staleCaches } from "./suite.ts";

// This option only removes a cache, so it can hide stale data, but not cause any.
labTest(
  "NFS with actimeo=0",
  { mount: "nfsvers=4.1,actimeo=0", leaseSeconds: LONG_LEASE_SECONDS },
  { ...checkVolumePasses, ...powerCut },
);

// The server of NFS 3 does not know which files are open, and clients validate their caches by timestamps.
labTest(
  "NFS 3 with a current Linux server",
  { mount: "nfsvers=3", kernel: "current" },
  { ...checkVolumePasses, ...openHandles, ...staleCaches, ...powerCut },
);

labTest("NFS 3 with Linux 6.1", { mount: "nfsvers=3" }, { ...checkVolumePasses, ...staleCaches, ...powerCut });
