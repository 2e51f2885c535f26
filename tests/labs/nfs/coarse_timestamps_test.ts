/**
 * Servers whose clients validate a folder by its timestamps; see `nfs_timestamps.ts`. With timestamps of whole seconds,
 * nearly every change has the timestamp of the change before it.
 */

import assert from "node:assert/strict";
import type { VolumeReport } from "../../../lib/admin/check_volume/run.ts";
import { changesReachAllBrokers, checkAsPair } from "./healthy_cases.ts";
import { MOUNT } from "./lab/lab.ts";
import { type Cases, labTest } from "./suite.ts";

/**
 * The capability lets the user read the guest's copy of kaas, and the secure bit makes access(2) honor the capability. The
 * NFS server learns of neither.
 */
const NOBODY = [
  ...["setpriv", "--reuid=65534", "--securebits=+no_setuid_fixup"],
  ...["--inh-caps=+dac_override", "--ambient-caps=+dac_override"],
];

const cases: Cases = {
  "changed settings, ACLs and users reach all brokers": changesReachAllBrokers,
  async "check-volume finds each change visible, also in a folder of another user"({ lab }) {
    await lab.server.sh(`chmod 777 ${MOUNT}`);
    assertSeesAllChanges(await checkAsPair(lab, NOBODY));
  },
};

labTest("NFS 3 with timestamps of whole seconds", { timestamps: "seconds", mount: "nfsvers=3" }, cases);
labTest(
  "NFS-Ganesha with timestamps of whole seconds",
  { timestamps: "seconds", server: "ganesha", leaseSeconds: 60 },
  cases,
);

/** Judges no other check, because each sync of a folder takes up to a second here. */
function assertSeesAllChanges({ checks }: VolumeReport): void {
  const judged = checks.filter(({ name }) => /-visible$|^folder-/.test(name));
  assert.equal(judged.length, 6);
  assert.deepEqual(judged.filter(({ verdict }) => verdict !== "pass"), []);
}
