/** Servers with coarse timestamps, whose clients validate a folder by its ctime; see `nfs_timestamps.ts`. */

import assert from "node:assert/strict";
import { checkAsPair } from "./healthy_cases.ts";
import { Lab, MOUNT } from "./lab/lab.ts";
import type { LabCluster } from "./lab/lab_cluster.ts";
import { canRun, type Cases, checkVolumePasses, labTest } from "./suite.ts";

/**
 * The capability lets the user read the guest's copy of kaas, and the secure bit makes access(2) honor the capability. The
 * NFS server learns of neither.
 */
const NOBODY = [
  ...["setpriv", "--reuid=65534", "--securebits=+no_setuid_fixup"],
  ...["--inh-caps=+dac_override", "--ambient-caps=+dac_override"],
];

/** The rename that creates a topic gives the topic's folder and the data folder the same ctime, unless kaas touches the latter. */
async function newTopicsAdvanceChangeTime(cluster: LabCluster): Promise<void> {
  const [{ dataFolder }] = cluster.brokers;
  for (let i = 0; i < 20; i++) {
    await cluster.createTopic(`new-${i}`, 1);
    const times = await cluster.lab.server.sh(`stat --format=%.9Z ${dataFolder} ${dataFolder}/new-${i}`);
    const [ofDataFolder, ofTopic] = times.split("\n").map(Number);
    assert.ok(ofDataFolder > ofTopic, times);
  }
}

const cases: Cases = {
  ...checkVolumePasses,
  "a new topic leaves the data folder with a later ctime": newTopicsAdvanceChangeTime,
  async "a new topic leaves a data folder of another user with a later ctime"(cluster) {
    await cluster.lab.clients[0].sh(`mkdir --mode=777 ${MOUNT}/shared`);
    await Promise.all(cluster.brokers.map((broker) => broker.stop("KILL")));
    for (const broker of cluster.brokers) {
      broker.dataFolder = `${MOUNT}/shared`;
      await broker.start(NOBODY);
    }
    await newTopicsAdvanceChangeTime(cluster);
  },
};

labTest("NFS 3 with the ticks of Linux 6.1", { mount: "nfsvers=3", clients: 2 }, cases);
labTest("NFS-Ganesha with the ticks of Linux 6.1", { server: "ganesha", clients: 2, leaseSeconds: 60 }, cases);

Deno.test("check-volume refuses NFS 3 with timestamps of whole seconds", { ignore: !canRun }, async () => {
  await using lab = await Lab.up({ mount: "nfsvers=3", clients: 2, timestamps: "seconds" });
  const { verdict, advice } = await checkAsPair(lab);
  assert.match(verdict, /must not be used: .*listing-visible/);
  assert.match(advice.join(), /timestamps/);
});
