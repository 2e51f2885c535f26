/**
 * Three brokers on three machines, on a real NFS server. A lab is slow to start, so its cases are the steps of one test.
 * `KAAS_TEST_NFS=all`, which `soak` sets, adds the other mounts and the failures of the server.
 */

import assert from "node:assert/strict";
import { clientCommand } from "../support/clients/toolchain.ts";
import { isAvailable, succeeds } from "../support/processes/programs.ts";
import {
  exitsWithoutVolume,
  keepsSchemaIds,
  survivesFullExport,
  survivesLossDuringReplay,
  survivesLossOf,
  survivesServerReboots,
} from "./failure_cases.ts";
import {
  backupsRestore,
  changesReachAllBrokers,
  checkAsPair,
  fitsCgroup,
  noDelegationIsKept,
  onlyLeadersHoldFiles,
  queuesMove,
  recreatedTopicsAgree,
  topicsComeBack,
} from "./healthy_cases.ts";
import { Lab, type LabOptions } from "./lab/lab.ts";
import { LabCluster } from "./lab/lab_cluster.ts";
import { STORE, switchesSitesAndBack } from "./standby_case.ts";

type Cases = Record<string, (cluster: LabCluster) => Promise<void>>;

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
const LONG_LEASE_SECONDS = 1200;

const everyMount: Cases = {
  "only leaders hold files open, and no .nfsXXXX file stays": onlyLeadersHoldFiles,
  "all brokers agree on a topic that is recreated thirty times": recreatedTopicsAgree,
  "settings, ACLs and users reach all brokers": changesReachAllBrokers,
  "topics come back from their deletion and from snapshots": topicsComeBack,
  "a share group goes on where it was, on each machine": queuesMove,
  "a leader loses power": async (cluster) => survivesLossOf(cluster, await cluster.plainBroker(), "off"),
  "the controller loses power": async (cluster) => survivesLossOf(cluster, await cluster.controller(), "off"),
  "a leader of 200 partitions loses power, and its successor during the replay": survivesLossDuringReplay,
  "an ID means one schema when the registry's owner loses power": keepsSchemaIds,
  "a leader is cut off": async (cluster) => survivesLossOf(cluster, await cluster.plainBroker(), "cut"),
  "the controller is cut off": async (cluster) => survivesLossOf(cluster, await cluster.controller(), "cut"),
  "a broker that is cut off exits on SIGTERM": exitsWithoutVolume,
};

const version4: Cases = {
  async "check-volume passes on two machines, with the assumptions of the fence"({ lab }) {
    const { checks, advice } = await checkAsPair(lab);
    // The waits depend on the speed of this machine.
    const judged = checks.filter(({ name }) => name !== "client-waits");
    assert.deepEqual(judged.filter(({ verdict }) => verdict === "fail" || verdict === "not-tested"), []);
    assert.match(advice.join(), /leases-enable/);
  },
  "brokers and admin commands keep no delegation": noDelegationIsKept,
  ...everyMount,
};

labTest("NFS with the default mount options", { leaseSeconds: LONG_LEASE_SECONDS }, version4);

if (Deno.env.get("KAAS_TEST_NFS") === "all") {
  labTest("Backups on NFS", {}, {
    "a standby follows a load, and a planned switch there and back loses nothing": switchesSitesAndBack,
    "a backup reads what others lead, damage is healed, and a lost folder is restored": backupsRestore,
  }, {
    "backup.url": STORE,
    "backup.interval.ms": "1000",
    "backup.base.interval.ms": "10000",
    "remote.log.manager.task.interval.ms": "2000",
  });
  labTest("cgroup v2", { clients: 1 }, { "a broker fits its memory limit, or refuses it": fitsCgroup }, {
    "broker.session.timeout.ms": "60000",
  });
  labTest("NFS with actimeo=0", { mount: "nfsvers=4.1,actimeo=0", leaseSeconds: LONG_LEASE_SECONDS }, version4);
  labTest("NFS 3", { mount: "nfsvers=3" }, everyMount);
  labTest("An NFS server in trouble", { disk: "256M", leaseSeconds: 20 }, {
    "the server loses power twice": survivesServerReboots,
    "the export fills up": survivesFullExport,
  });
}

function labTest(name: string, options: LabOptions, cases: Cases, more = {}): void {
  Deno.test(name, { ignore: !canRun, sanitizeOps: false, sanitizeResources: false }, async (test) => {
    await using lab = await Lab.up(options);
    const cluster = new LabCluster(lab, { ...settings, ...more });
    for (const [name, run] of Object.entries(cases)) {
      if (!new RegExp(Deno.env.get("KAAS_TEST_NFS_CASES") ?? "").test(name)) continue;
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
