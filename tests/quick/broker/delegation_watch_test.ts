import assert from "node:assert/strict";
import { nextTurn } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { DelegationWatch } from "../../../lib/broker/health/delegation_watch.ts";
import type { WriteDelegations } from "../../../lib/volume/disk/delegation_probe.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

Deno.test("Write delegations are reported once, only for several machines, and an unclear probe changes nothing", async () => {
  const clock = new SimulatedClock();
  const hosts = ["a", "a"];
  let warnings = 0;
  let found: WriteDelegations;
  const logger = { ...silentLogger, warn: () => warnings++ };
  const watch = new DelegationWatch({
    clock,
    logger,
    folder: "/data",
    hosts: () => hosts,
    probe: () => Promise.resolve(found),
  });
  const isReportedAfter = async (result: WriteDelegations) => {
    found = result;
    for (let minute = 0; minute < 12; minute++) {
      clock.advance(60_000);
      await nextTurn();
    }
    return watch.problem !== null;
  };
  watch.start();
  assert.equal(await isReportedAfter("granted"), false);
  hosts.push("b");
  const results = ["unclear", "none", "granted", "unclear", "granted", "none"] as const;
  assert.deepEqual(await Array.fromAsync(results, isReportedAfter), [false, false, true, true, true, false]);
  assert.equal(warnings, 1);
  watch.stop();
});
