/** Three brokers on three machines, on a real NFS server: the cases that several kinds of mount share. */

import assert from "node:assert/strict";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { chosenCases, runCases } from "../cases.ts";
import { survivesLossOf, survivesRevocationOf } from "./failure_cases.ts";
import { changesReachAllBrokers, checkAsPair, onlyLeadersHoldFiles, recreatedTopicsAgree } from "./healthy_cases.ts";
import { Lab, type LabOptions } from "./lab/lab.ts";
import { LabCluster } from "./lab/lab_cluster.ts";

export type Cases = Record<string, (cluster: LabCluster) => Promise<void>>;

const canRun = isAvailable("root on Debian, for the NFS lab,", Deno.uid() === 0 && succeeds("apt-get", "--version")) &&
  clientCommand("kafka-clients-4.4") !== null;

const settings = {
  "broker.session.timeout.ms": "12000",
  // The victim of one case must lead partitions again in the next.
  "leader.imbalance.check.interval.seconds": "1",
  "log.retention.check.interval.ms": "2000",
  "log.cleaner.backoff.ms": "2000",
  "log.dir.ballast.bytes": "2000000",
  "authorizer.class.name": "StandardAuthorizer",
  "super.users": "User:ANONYMOUS",
};

/** Longer than any test waits, so that a failover that depends on the NFS lease fails. */
export const LONG_LEASE_SECONDS = 1200;

export const openHandles: Cases = {
  "only leaders hold files open, and no .nfsXXXX file stays": onlyLeadersHoldFiles,
};

export const powerCut: Cases = {
  "no acknowledged record is lost when a leader loses power": async (cluster) =>
    survivesLossOf(cluster, await cluster.plainBroker(), "off"),
};

/** The cases in which a client could act on cached names or attributes that another machine has changed. */
export const staleCaches: Cases = {
  "all brokers agree on a topic that is recreated thirty times": recreatedTopicsAgree,
  "changed settings, ACLs and users reach all brokers": changesReachAllBrokers,
  "no acknowledged record is lost when a frozen leader wakes up after its revocation": async (cluster) =>
    survivesRevocationOf(cluster, await cluster.plainBroker()),
};

export const checkVolumePasses: Cases = {
  async "check-volume passes on two machines, with the assumptions of the fence"({ lab }) {
    const { checks, advice } = await checkAsPair(lab);
    // The waits depend on the speed of this machine.
    const judged = checks.filter(({ name }) => name !== "client-waits");
    assert.deepEqual(judged.filter(({ verdict }) => verdict === "fail" || verdict === "not-tested"), []);
    assert.match(advice.join(), /leases-enable/);
  },
};

/** Only a current Linux server grants write delegations, and only with NFS 4. */
function hasWriteDelegations({ kernel, server, delegations, mount }: LabOptions): boolean {
  return kernel === "current" && server !== "ganesha" && delegations !== "off" && mount !== "nfsvers=3";
}

/** Registers a test that starts a lab and runs the cases in turn. `more` holds further settings of the brokers. */
export function labTest(name: string, options: LabOptions, cases: Cases, more = {}): void {
  const chosen = chosenCases(cases);
  const ignore = !canRun || chosen.length === 0;
  Deno.test(name, { ignore }, (test) =>
    runCases(test, chosen, {
      start: async (cleanup) => new LabCluster(cleanup.use(await Lab.up(options)), { ...settings, ...more }),
      async run(cluster, labCase) {
        await cluster.start();
        await labCase(cluster);
        for (const { logs } of cluster.brokers) assert.doesNotMatch(logs, /unexpected failure|cannot be accepted/);
        if (!hasWriteDelegations(options)) {
          for (const { logs } of cluster.brokers) assert.doesNotMatch(logs, /write delegations/);
        }
      },
      printLogs: (cluster) => cluster.printLogs(),
    }));
}
