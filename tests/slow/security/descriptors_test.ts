/** TLS listeners after a shortage of file descriptors. Also guards `resumeAccepting`, which uses a private part of Deno. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { setTimeout as delay } from "node:timers/promises";
import { finishesWithin, systemClock } from "../../../lib/base/clock.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { getsIn } from "../../support/security/sasl_steps.ts";
import { SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

/** Long enough for the broker to try to accept. A TLS listener logs nothing when that fails. */
const SHORTAGE_MS = 1000;
const PATIENCE_MS = 15_000;

if (isAvailable("prlimit", succeeds("prlimit", "--version"))) {
  securityTest("A TLS listener serves waiting and new clients after each shortage of descriptors", async (pki) => {
    await using broker = await SecuredBroker.start(pki, ["SSL"]);
    const limit = (count: number) => execFileSync("prlimit", [`--pid=${broker.process.pid()}`, `--nofile=${count}:`]);
    assert.ok(await getsIn(broker.connectTls("SSL")));
    for (const shortage of ["first", "second"]) {
      // Standard input, output and error fill this limit.
      limit(3);
      const waiting = getsIn(broker.connectTls("SSL"));
      await delay(SHORTAGE_MS);
      limit(1024);
      const served = Promise.all([waiting, getsIn(broker.connectTls("SSL"))]);
      assert.ok(await finishesWithin(systemClock, PATIENCE_MS, served), `no answer after the ${shortage} shortage`);
      assert.deepEqual(await served, [true, true]);
    }
  });
}
