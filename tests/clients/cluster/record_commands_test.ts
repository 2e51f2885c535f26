/** `kaas produce` and `kaas consume` across brokers, one of which dies, and beside another client. */

import assert from "node:assert/strict";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { until } from "../../support/processes/broker_process.ts";

clusterTest(
  "produce and consume outlive their bootstrap broker, and place keys as kcat's murmur2 does",
  { brokerCount: 2, ignore: clientCommand("kcat") === null },
  async (cluster) => {
    const [survivor, victim] = cluster.brokers;
    await cluster.createTopic("ours", 5);
    await cluster.spread("ours", cluster.brokers);
    const lines = Array.from({ length: 300 }, (_, at) => `${"x".repeat(at % 7)}${at % 50}é:${at}\n`);
    const consumer = startCommand(victim.bootstrap, "consume ours --follow -n 300 -f %p/%o/%k/%v\\n");
    async function* input() {
      yield lines.slice(0, 100).join("");
      await until(() => consumer.lines().length === 100, "the first records");
      const killed = victim.kill();
      yield lines.slice(100).join("");
      await killed;
    }
    await startCommand(victim.bootstrap, "produce ours -f %k:%v", input()).output();
    await consumer.output();

    await cluster.createTopic("theirs", 5);
    const flags = ["-P", "-t", "theirs", "-K:", "-X", "partitioner=murmur2", "-X", "enable.idempotence=true"];
    await kcat(survivor.bootstrap, flags, new TextEncoder().encode(lines.join("")));
    const theirs = startCommand(survivor.bootstrap, "consume theirs -f %p/%o/%k/%v\\n");
    await theirs.output();
    assert.deepEqual(consumer.lines().sort(), theirs.lines().sort());
  },
);
