/** Every process with a health port says who fills it. */

import assert from "node:assert/strict";
import { serveStandbyHealth } from "../../../lib/backup/standby/standby_health.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { type Logger, silentLogger } from "../../../lib/base/observability/logger.ts";
import { startController } from "../../../lib/cluster/controller/start_controller.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { withHealth } from "../../support/metrics/scrape.ts";
import { run } from "../../support/processes/command_line.ts";

Deno.test("A broker, controller and standby report the client that reaches the health port's connection limit", async () => {
  await using stack = new AsyncDisposableStack();
  const hostname = "127.0.0.1";
  const warnings: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (...line) => warnings.push(JSON.stringify(line)),
  };
  const wire = stack.use(await WireBroker.start({}, { ...withHealth, logger }));
  const controller = await startController(BrokerConfig.of({ "log.dir": wire.folder }), logger, withHealth);
  stack.defer(() => controller.stop());
  const status = () => ({ pointMs: null, currentMs: 0, problem: null });
  const standby = serveStandbyHealth({ clock: systemClock, logger } as never, status, { hostname, port: 0 });
  stack.defer(standby.close);

  const named = /the bound on connections to the health port.*127\.0\.0\.1/;
  await Promise.all([wire.broker.healthPort!, controller.healthPort!, standby.port].map(async (port) => {
    for (let count = 0; count < 64; count++) stack.use(await Deno.connect({ hostname, port }));
    assert.match(await (await fetch(`http://${hostname}:${port}/metrics`)).text(), named);
  }));
  assert.equal(warnings.filter((line) => named.test(line)).length, 3);
  assert.match((await run(["health", "--bootstrap", `${hostname}:${wire.broker.listeners[0].port}`])).out, named);
});
