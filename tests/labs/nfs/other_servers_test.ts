/** A current Linux kernel as server and client, and NFS-Ganesha, with the cases in which servers can differ. */

import assert from "node:assert/strict";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { survivesServerReboots } from "./failure_cases.ts";
import { checkAsPair } from "./healthy_cases.ts";
import { MOUNT } from "./lab/lab.ts";
import { kaasInGuest, TIMEOUT_MS } from "./lab/lab_cluster.ts";
import { checkVolumePasses, labTest, LONG_LEASE_SECONDS, openHandles, powerCut, staleCaches } from "./suite.ts";

const current = { kernel: "current", leaseSeconds: LONG_LEASE_SECONDS } as const;
const cases = {
  ...checkVolumePasses,
  ...openHandles,
  ...staleCaches,
  ...powerCut,
  "no acknowledged record is lost when the server loses power twice": survivesServerReboots,
};

labTest(
  "A current Linux server with its defaults",
  { ...current, clients: 2 },
  {
    async "check-volume finds write delegations although the server withholds some after recalls"({ lab }) {
      const [first, second] = lab.clients;
      const command = [...kaasInGuest(), "admin", "check-volume", MOUNT, "--json"];
      for (let round = 0; round < 5; round++) {
        const forEachFile = `for file in $(seq -f ${MOUNT}/recalled-${round}-%g 20)`;
        await first.sh(`${forEachFile}; do echo x >$file; done`);
        await second.sh(`${forEachFile}; do cat $file & done; wait`);
        const { stdout } = await first.spawn(...command).output();
        assert.match(JSON.parse(new TextDecoder().decode(stdout)).verdict, /must not be used: delegations$/);
      }
    },
    async "check-volume, the log and health report write delegations, until they are turned off"({ lab, brokers }) {
      const { usable, checks } = await checkAsPair(lab);
      const { verdict, finding } = checks.find(({ name }) => name === "delegations")!;
      assert.deepEqual([usable, verdict], [false, "fail"]);
      const tested = checks.filter(({ verdict }) => verdict !== "not-tested").map(({ name }) => name);
      assert.deepEqual(tested, ["writable", "delegations"]);
      const isReported = async () => /^ {2}- .*write delegations/m.test((await tryAdmin("health", brokers[0])).out);
      await until(isReported, "health to report the delegations", TIMEOUT_MS);
      await until(() => brokers.every(({ logs }) => logs.includes("write delegations")), "a warning", TIMEOUT_MS);
      await lab.server.sh(/"(sysctl .*)"/.exec(finding)![1]);
      await lab.server.sh("rpc.nfsd 0; sleep 1; rpc.nfsd 64");
      await until(async () => !await isReported(), "health to recover", TIMEOUT_MS);
      // This covers the delegations of directories too.
      assert.doesNotMatch(await lab.server.sh("cat /proc/fs/nfsd/clients/*/states"), /type: deleg/);
    },
  },
);

labTest(
  "A current Linux server without delegations",
  { ...current, delegations: "off" },
  {
    ...cases,
    async "a broker starts although its machine has cached the absence of a folder that another has made"(cluster) {
      const [first, second] = cluster.brokers;
      await second.stop("TERM");
      second.dataFolder = `${MOUNT}/cached/parent/data`;
      await second.guest.sh(`mkdir ${MOUNT}/cached; ! test -e ${MOUNT}/cached/parent`);
      await first.guest.sh(`mkdir ${MOUNT}/cached/parent`);
      await second.start();
    },
  },
);

// 60 s is Ganesha's default lease. Ganesha refuses one as long as that of the other labs.
labTest("NFS-Ganesha", { kernel: "current", server: "ganesha", leaseSeconds: 60 }, cases);
