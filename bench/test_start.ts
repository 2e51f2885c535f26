/**
 * How long a test waits for its broker: from nothing to the first acknowledged record in a new topic.
 *
 *     deno run -A bench/test_start.ts [--runs N] [--kafka-runs N]
 *
 * Node.js and KafkaJS drive both sides: `startKaas` from the installed npm package, and Apache Kafka on a new folder.
 * Kafka runs as a plain process. Testcontainers adds the start of a container to that.
 */

import { parseArgs } from "node:util";
import { kafkaLauncher } from "../tests/support/processes/broker_process.ts";
import { NpmProject } from "../tests/support/processes/npm_package.ts";
import { KAFKA_TOOLS, requireTools } from "../tests/support/processes/required_tools.ts";
import { freePort } from "./support/brokers.ts";
import { median } from "./support/tools.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: { "runs": { type: "string", default: "20" }, "kafka-runs": { type: "string", default: "3" } },
});
requireTools("bench", KAFKA_TOOLS);

const script = `
const { Kafka } = require("kafkajs");
const [launcher, port] = process.argv.slice(2);
function startKafka() {
  const launch = (...args) => String(require("node:child_process").execFileSync(launcher, args)).trim();
  const folder = require("node:fs").mkdtempSync(require("node:os").tmpdir() + "/kaas-bench-");
  const pid = launch("start", port, folder, "default");
  const stop = () => {
    launch("stop", pid);
    require("node:fs").rmSync(folder, { recursive: true });
  };
  return { brokers: ["127.0.0.1:" + port], stop };
}
(async () => {
  const began = performance.now();
  const { brokers, stop } = launcher ? startKafka() : await require("kaas/testing").startKaas();
  try {
    const started = performance.now();
    const kafka = new Kafka({ brokers, logLevel: 0, retry: { initialRetryTime: 20, retries: 10 } });
    const [admin, producer] = [kafka.admin(), kafka.producer()];
    await admin.createTopics({ topics: [{ topic: "t" }], waitForLeaders: false });
    await producer.connect();
    await producer.send({ topic: "t", messages: [{ value: "a" }] });
    console.log(JSON.stringify([started - began, performance.now() - began]));
    await Promise.all([admin.disconnect(), producer.disconnect()]);
  } finally {
    await stop();
  }
})();
`;

using project = await NpmProject.install("kafkajs@2.2.4");
await Deno.writeTextFile(`${project.folder}/start.cjs`, script);

async function measure(name: string, runs: number, args = ""): Promise<void> {
  const times: number[][] = [];
  while (times.length < runs) times.push(JSON.parse(await project.says(`node start.cjs ${args}`)));
  const [started, written] = [0, 1].map((at) => Math.round(median(times.map((pair) => pair[at]))));
  console.log(`| ${name} | ${runs} | ${started} | ${written} |`);
}

console.log("| Median | Runs | Started, ms | First record, ms |\n|---|---|---|---|");
await measure("`startKaas`, first after installation", 1);
await measure("`startKaas`", Number(values.runs));
await measure("Apache Kafka, without a container", Number(values["kafka-runs"]), `"${kafkaLauncher}" ${freePort()}`);
