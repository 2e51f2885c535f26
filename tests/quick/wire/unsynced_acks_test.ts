/** Only a setting of kaas's own gives up the sync before an acknowledgement, and the operator is told. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { isHealthy } from "../../support/processes/admin.ts";
import { run } from "../../support/processes/command_line.ts";

Deno.test("unsynced.acks.enable causes a warning at startup and in kaas health, which still exits with 0", async () => {
  for (const isEnabled of [false, true]) {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
    const settings = { "unsynced.acks.enable": isEnabled, "log.flush.interval.messages": 10_000 };
    await using wire = await WireBroker.start(settings, { logger });
    const { out } = await run(["health", "--bootstrap", `127.0.0.1:${wire.port}`]);
    assert.ok(await isHealthy(wire), out);
    assert.equal(warnings.join().includes("unsynced.acks.enable"), isEnabled);
    assert.equal(out.includes("unsynced.acks.enable"), isEnabled, out);
  }
});
