/** Other mount options, each with the cases in which it can differ from the default mount. */

import assert from "node:assert/strict";
import { MOUNT } from "./lab/lab.ts";
import { kaasInGuest } from "./lab/lab_cluster.ts";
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

// kaas does not support this option. Opens are then as fast as with a delegation, which must not get the blame.
labTest(
  "NFS 3 with nocto",
  { mount: "nfsvers=3,nocto", clients: 1 },
  {
    async "check-volume reports no write delegations"({ lab }) {
      const { stdout } = await lab.clients[0].spawn(...kaasInGuest(), "admin", "check-volume", MOUNT, "--json")
        .output();
      const { checks } = JSON.parse(new TextDecoder().decode(stdout));
      assert.equal(checks.find(({ name }) => name === "delegations").verdict, "pass");
    },
  },
);
