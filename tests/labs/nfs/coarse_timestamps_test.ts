/**
 * Servers whose clients validate a folder by its timestamp; see `nfs_timestamps.ts`. With timestamps of whole seconds,
 * nearly every change has the timestamp of the change before it.
 */

import assert from "node:assert/strict";
import { changesReachAllBrokers, checkAsPair } from "./healthy_cases.ts";
import { type Cases, labTest } from "./suite.ts";

const cases: Cases = {
  "changed settings, ACLs and users reach all brokers": changesReachAllBrokers,
  // No other check is judged, because each sync of a folder takes up to a second here.
  async "check-volume finds each change visible"({ lab }) {
    const { checks } = await checkAsPair(lab);
    const judged = checks.filter(({ name }) => /-visible$|^folder-/.test(name));
    assert.equal(judged.length, 6);
    assert.deepEqual(judged.filter(({ verdict }) => verdict !== "pass"), []);
  },
};

labTest("NFS 3 with timestamps of whole seconds", { timestamps: "seconds", mount: "nfsvers=3" }, cases);
labTest(
  "NFS-Ganesha with timestamps of whole seconds",
  { timestamps: "seconds", server: "ganesha", leaseSeconds: 60 },
  cases,
);
