/**
 * The tests that segmentio/kafka-go ships, on one broker with the settings of its own compose file. They have their
 * ports built in.
 */

import { installedFolder } from "../../support/clients/toolchain.ts";
import { startBroker } from "../../support/processes/broker_process.ts";
import { chosenCases } from "../cases.ts";
import { type Outcome, runForeignTests } from "./foreign_tests.ts";
import { skippedOfKafkaGo } from "./skipped.ts";

const PORT = 9092;
const SASL_PORT = 9093;

const folder = installedFolder("kafka-go-tests");

const settings = {
  "node.id": "1",
  "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT",
  "advertised.listeners": `PLAINTEXT://localhost:${PORT},SASL://localhost:${SASL_PORT}`,
  "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
  "sasl.users":
    'user_adminplain="admin-secret" user_adminscram256="admin-secret-256" user_adminscram512="admin-secret-512"',
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "allow.everyone.if.no.acl.found": "true",
  "message.max.bytes": "200000000",
  // TestReaderReadCompactedMessage waits until no duplicate is left. If the cleaner happens to run while that test
  // writes its last records, they stay below Kafka's default ratio of 0.5 and are never compacted.
  "log.cleaner.min.cleanable.ratio": "0",
};

Deno.test({
  name: "kafka-go's tests pass",
  ignore: folder === null,
  async fn(t) {
    // Throws if another broker has the port. The tests would change its topics and ACLs.
    Deno.listen({ hostname: "127.0.0.1", port: PORT }).close();
    const broker = await startBroker({ port: PORT, settings, flags: [`--listen=SASL=127.0.0.1:${SASL_PORT}`] });
    try {
      for (const program of ["kafka-go", "sasl", "compress", "topics"]) {
        const listed = (await execute(program, "-test.list=^Test")).output.trim().split("\n");
        const names = chosenCases(Object.groupBy(listed, String)).map(([name]) => name);
        await runForeignTests(t, names.filter((name) => !(name in skippedOfKafkaGo)), (name) => run(program, name));
      }
    } finally {
      await broker.stop();
    }
  },
});

async function run(program: string, test: string): Promise<Outcome> {
  const skipped = Object.keys(skippedOfKafkaGo).map((name) => name.replace(/[^/]+/g, "^$&$")).join("|");
  const { success, output } = await execute(program, "-test.v", `-test.run=^${test}$`, `-test.skip=${skipped}`);
  // A test passes although it skips some of its subtests.
  const problems = output.match(/--- (FAIL|SKIP): \S+/g) ?? (success && output.includes("--- PASS") ? [] : ["ABORTED"]);
  return { output, verdicts: new Map([[test, problems.join("\n") || "PASSED"]]) };
}

async function execute(program: string, ...args: string[]) {
  const { success, stdout, stderr } = await new Deno.Command(`${folder}/${program}.test`, {
    args: ["-test.timeout=5m", ...args],
    cwd: folder!,
    env: { KAFKA_VERSION: "4.4.0" },
  }).output();
  const text = new TextDecoder();
  return { success, output: text.decode(stdout) + text.decode(stderr) };
}
