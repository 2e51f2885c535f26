/** The trouble of a dedicated controller shows in the verdict on the cluster. */

import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { startController } from "../../../lib/cluster/controller/start_controller.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ask } from "../../support/processes/health_checks.ts";
import { freePort } from "../../support/processes/ports.ts";

async function controllerOf({ folder }: WireBroker, problems: string[] = []) {
  const controller = await startController(BrokerConfig.of({ "log.dir": folder }), silentLogger, {
    healthAddress: { hostname: "127.0.0.1", port: 0 },
    operator: { stop() {}, problems: () => problems },
  });
  return { port: controller.healthPort!, [Symbol.asyncDispose]: () => controller.stop() };
}

function untilHealth(wire: WireBroker, holds: (text: string) => boolean): Promise<void> {
  return until(async () => holds((await tryAdmin("health", wire)).out), `${holds}`, 60_000);
}

Deno.test("The cluster is degraded while a watch of its controller is stale", async () => {
  await using wire = await WireBroker.start();
  const problems = ["cannot watch kafkatopics"];
  await using _controller = await controllerOf(wire, problems);
  await untilHealth(wire, (text) => /degraded[^]*cannot watch kafkatopics/.test(text));
  problems.length = 0;
  await untilHealth(wire, (text) => !text.includes("cannot watch"));
});

Deno.test("The cluster is degraded while its controller cannot connect to a broker", async () => {
  const port = freePort();
  await using wire = await WireBroker.start({
    "broker.session.timeout.ms": 6000,
    "listeners": [`PLAINTEXT://127.0.0.1:${port}`, "INTERNAL://127.0.0.1:0"],
    "advertised.listeners": [`PLAINTEXT://127.0.0.1:${port}`, "INTERNAL://127.0.0.1:1"],
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT",
    "inter.broker.listener.name": "INTERNAL",
  });
  {
    await using controller = await controllerOf(wire);
    await untilHealth(wire, (text) => /degraded[^]*broker 0: no heartbeat from a controller/.test(text));
    const namesBroker = async () =>
      /cannot connect to broker 0/.test((await ask(controller.port, "/healthz"))?.text ?? "");
    await until(namesBroker, "the controller to name the broker");
  }
  await untilHealth(wire, (text) => !text.includes("no heartbeat"));
});
