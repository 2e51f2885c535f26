/** The trouble of a controller shows in the verdict on the cluster. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { startController } from "../../../lib/cluster/controller/start_controller.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { withCluster } from "../../support/brokers/cluster_case.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { startController as startControllerProcess } from "../../support/processes/controller_process.ts";
import { ask, healthPortOf } from "../../support/processes/health_checks.ts";
import { freePort } from "../../support/processes/ports.ts";
import { canInjectFaults, InjectedFaults } from "../../support/volumes/injected_faults.ts";
import { settings, troubleTest } from "./trouble/support.ts";

async function controllerOf({ folder }: WireBroker, problems: string[] = []) {
  const controller = await startController(BrokerConfig.of({ "log.dir": folder }), silentLogger, {
    healthAddress: { hostname: "127.0.0.1", port: 0 },
    operator: { stop() {}, problems: () => problems },
  });
  return { port: controller.healthPort!, [Symbol.asyncDispose]: () => controller.stop() };
}

function untilHealth(wire: Parameters<typeof tryAdmin>[1], holds: (text: string) => boolean): Promise<void> {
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

for (
  const [kind, fault] of [
    ["An embedded", "read-only"],
    ["A dedicated", "read-only"],
    ["A dedicated", "hang writes"],
  ] as const
) {
  troubleTest(
    `${kind} controller that cannot write the assignment fails the health checks (${fault})`,
    canInjectFaults,
    async () => {
      using faults = new InjectedFaults();
      await withCluster({ brokerCount: 1, settings, optionsOf: () => faults }, async (cluster) => {
        const [broker] = cluster.brokers;
        const port = kind === "A dedicated" ? freePort() : healthPortOf(broker);
        const controller = kind === "A dedicated"
          ? await startControllerProcess(
            cluster.dataFolder,
            ["--health-listen", `127.0.0.1:${port}`],
            faults.environment,
          )
          : null;
        try {
          await until(() => controller?.isActive() ?? true, "the controller to be active", 60_000);
          await cluster.createTopic("before", 1);
          // Only the temporary files, whose names begin with a dot.
          faults.start(fault, "/.assignment");
          // The request may time out. The topic is created anyway.
          const creating = cluster.createTopic("meanwhile", 1).catch(() => {});
          await untilHealth(
            broker,
            (text) => /(degraded|unavailable)[^]*cannot update the assignment for \d+ s/.test(text),
          );
          const answer = await ask(port, "/healthz");
          assert.equal(answer?.status, 503);
          assert.match(answer.text, /cannot update the assignment/);
          const firsts = (controller ?? broker).logs().split("\n")
            .filter((line) => line.includes("cannot update the assignment; retrying") && !line.includes("repeated"));
          assert.ok(firsts.length <= 2, `each of the two files is reported once:\n${firsts.join("\n")}`);

          faults.end();
          await creating;
          await cluster.leaderOf("meanwhile", 0);
          await untilHealth(broker, (text) => !/cannot update the assignment for/.test(text));
        } finally {
          faults.end();
          await controller?.end();
        }
      });
    },
  );
}
