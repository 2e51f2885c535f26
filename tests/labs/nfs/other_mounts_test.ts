/** Other mount options, each with the cases in which it can differ from the default mount. */

import assert from "node:assert/strict";
import { checkAsPair } from "./healthy_cases.ts";
import { checkVolumePasses, labTest, LONG_LEASE_SECONDS, openHandles, powerCut, staleCaches } from "./suite.ts";

// This option only removes a cache, so it can hide stale data, but not cause any.
labTest("NFS with actimeo=0", { mount: "nfsvers=4.1,actimeo=0", leaseSeconds: LONG_LEASE_SECONDS }, {
  ...checkVolumePasses,
  ...powerCut,
});

// The server of NFS 3 does not know which files are open, and clients validate their caches by timestamps.
labTest("NFS 3 with a current Linux server", { mount: "nfsvers=3", kernel: "current" }, {
  ...checkVolumePasses,
  ...openHandles,
  ...staleCaches,
  ...powerCut,
});

labTest("NFS 3 with the coarse timestamps of Linux 6.1", { mount: "nfsvers=3", clients: 2 }, {
  // The check needs two changes within one tick of the server's clock, and misses them while the server is slow.
  async "check-volume warns of NFS 3 in each run, and finds the stale listings within five runs"({ lab }) {
    for (let run = 0; run < 5; run++) {
      const { verdict, advice } = await checkAsPair(lab);
      assert.match(advice[0], /Do not use NFS 3/);
      if (/must not be used: .*listing-visible/.test(verdict)) return;
    }
    assert.fail("no run found a stale listing");
  },
});
