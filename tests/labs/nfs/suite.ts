/** Three brokers on three machines, on a real NFS server: the cases that every mount must pass. */

import assert from "node:assert/strict";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { chosenCases } from "../cases.ts";
import { onlySealedSegmentsAreDelegated } from "./delegation_case.ts";
import {
  exitsWithoutVolume,
  keepsSchemaIds,
  survivesKillOf,
  survivesLossDuringReplay,
  survivesLossOf,
  survivesRevocationOf,
} from "./failure_cases.ts";
import {
  changesReachAllBrokers,
  checkAsPair,
  onlyLeadersHoldFiles,
  queuesMove,
  recreatedTopicsAgree,
  topicsComeBack,
} from "./healthy_cases.ts";
import { Lab, type LabOptions } from "./lab/lab.ts";
import { LabCluster } from "./lab/lab_cluster.ts";

export type Cases = Record<string, (cluster: LabCluster) => Promise<void>>;

const canRun = isAvailable("root on Debian, for the NFS lab,", Deno.uid() === 0 && succeeds("apt-get", "--version")) &&
  clientCommand("kafka-clients-4.4") !== null;

const settings = {
  "broker.session.timeout.ms": "12000",
  "log.retention.check.interval.ms": "2000",
  "log.cleaner.backoff.ms": "2000",
  "log.dir.ballast.bytes": "2000000",
  "authorizer.class.name": "StandardAuthorizer",
  "super.users": "User:ANONYMOUS",
};

/** Longer than any test waits, so that a failover that depends on the NFS lease fails. */
export const LONG_LEASE_SECONDS = 1200;

/** The cases that put little load on the machine, and so can run beside other tests. */
export const essentials: Cases = {
  "only leaders hold files open, and no .nfsXXXX file stays": onlyLeadersHoldFiles,
  "a leader loses power": async (cluster) => survivesLossOf(cluster, await cluster.plainBroker(), "off"),
};

const everyMount: Cases = {
  ...essentials,
  "all brokers agree on a topic that is recreated thirty times": recreatedTopicsAgree,
  "settings, ACLs and users reach all brokers": changesReachAllBrokers,
  "topics come back from their deletion and from snapshots": topicsComeBack,
  "a share group goes on where it was, on each machine": queuesMove,
  "a leader is killed": async (cluster) => survivesKillOf(cluster, await cluster.plainBroker()),
  "the controller is killed": async (cluster) => survivesKillOf(cluster, await cluster.controller()),
  "a frozen leader wakes up after its revocation": async (cluster) =>
    survivesRevocationOf(cluster, await cluster.plainBroker()),
  "the controller loses power": async (cluster) => survivesLossOf(cluster, await cluster.controller(), "off"),
  "a leader of 200 partitions loses power, and its successor during the replay": survivesLossDuringReplay,
  "an ID means one schema when the registry's owner loses power": keepsSchemaIds,
  "a leader is cut off": async (cluster) => survivesLossOf(cluster, await cluster.plainBroker(), "cut"),
  "the controller is cut off": async (cluster) => survivesLossOf(cluster, await cluster.controller(), "cut"),
  "a broker that is cut off exits on SIGTERM": exitsWithoutVolume,
};

export const version3: Cases = {
  async "check-volume confirms the assumptions of the fence"({ lab }) {
    const { checks } = await checkAsPair(lab);
    const judged = checks.filter(({ name }) => name === "folder-removed" || name === "folder-renamed");
    assert.deepEqual(judged.map(({ verdict }) => verdict), ["pass", "pass"], JSON.stringify(judged));
  },
  ...everyMount,
};

export const version4: Cases = {
  async "check-volume passes on two machines, with the assumptions of the fence"({ lab }) {
    const { checks, advice } = await checkAsPair(lab);
    // The waits depend on the speed of this machine.
    const judged = checks.filter(({ name }) => name !== "client-waits");
    assert.deepEqual(judged.filter(({ verdict }) => verdict === "fail" || verdict === "not-tested"), []);
    assert.match(advice.join(), /leases-enable/);
  },
  "only sealed segments are delegated, and only for a moment": onlySealedSegmentsAreDelegated,
  ...everyMount,
};

/** Registers a test that starts a lab and runs the cases in turn. `more` holds further settings of the brokers. */
export function labTest(name: string, options: LabOptions, cases: Cases, more = {}): void {
  const chosen = chosenCases(cases);
  const ignore = !canRun || chosen.length === 0;
  Deno.test(name, { ignore }, async (test) => {
    await using lab = await Lab.up(options);
    const cluster = new LabCluster(lab, { ...settings, ...more });
    for (const [name, run] of chosen) {
      const hasPassed = await test.step(name, async () => {
        await cluster.start();
        await run(cluster);
        for (const { logs } of cluster.brokers) assert.doesNotMatch(logs, /unexpected failure|cannot be accepted/);
      });
      // A failed case may leave a machine without power.
      if (!hasPassed) return cluster.printLogs();
    }
  });
}
