/** Other mount options, each with the cases in which it can differ from the default mount. */

import assert from "node:assert/strict";
import { checkAsPair } from "./healthy_cases.ts";
import { checkVolumeOnVersion4, labTest, LONG_LEASE_SECONDS, openHandles, powerCut, staleCaches } from "./suite.ts";

// This option only removes a cache, so it can hide stale data, but not cause any.
labTest("NFS with actimeo=0", { mount: "nfsvers=4.1,actimeo=0", leaseSeconds: LONG_LEASE_SECONDS }, {
  ...checkVolumeOnVersion4,
  ...powerCut,
});

// The server of NFS 3 does not know which files are open, and clients validate their caches by timestamps.
labTest("NFS 3", { mount: "nfsvers=3" }, {
  async "check-volume confirms the assumptions of the fence"({ lab }) {
    const { checks } = await checkAsPair(lab);
    const judged = checks.filter(({ name }) => name === "folder-removed" || name === "folder-renamed");
    assert.deepEqual(judged.map(({ verdict }) => verdict), ["pass", "pass"], JSON.stringify(judged));
  },
  ...openHandles,
  ...staleCaches,
  ...powerCut,
});
