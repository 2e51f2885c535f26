/** The tests that librdkafka ships and that need a broker, on three brokers with the settings of its own clusters. */

import { stripVTControlCharacters } from "node:util";
import { longSessions, TestCluster } from "../../support/brokers/cluster_load.ts";
import { mainClasses } from "../../support/clients/kafka_tools.ts";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { chosenCases } from "../cases.ts";
import { type Outcome, runForeignTests } from "./foreign_tests.ts";
import { classicOfLibrdkafka, skippedOfLibrdkafka } from "./skipped.ts";

const sources = installedFolder("librdkafka-tests");

const settings = {
  ...longSessions,
  "num.partitions": "4",
  "default.replication.factor": "3",
  "group.share.min.record.lock.duration.ms": "1000",
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "allow.everyone.if.no.acl.found": "true",
};

interface Setup {
  /** librdkafka's name for the kind of cluster. It chooses among the tests of a number. */
  readonly scenario: string;
  readonly numbers: readonly string[];
  readonly groupProtocol?: "classic" | "consumer";
  readonly settings?: Readonly<Record<string, string>>;
  /** Lines for the clients' configuration. */
  readonly client?: readonly string[];
}

const withSasl = ["0135", "0142"];
const withoutSasl = testNumbers().filter((number) => !withSasl.includes(number));

const setups: Readonly<Record<string, Setup>> = {
  "with automatic topic creation": { scenario: "default", numbers: withoutSasl },
  "with the consumer protocol": {
    scenario: "default",
    numbers: withoutSasl.filter((number) => !(number in classicOfLibrdkafka)),
    groupProtocol: "consumer",
  },
  "without automatic topic creation": {
    scenario: "noautocreate",
    numbers: withoutSasl,
    settings: { "auto.create.topics.enable": "false" },
  },
  "with SASL": {
    scenario: "default",
    numbers: withSasl,
    settings: {
      "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT",
      "sasl.users": 'user_tester="secret"',
      "connections.max.reauth.ms": "10000",
    },
    client: [
      "security.protocol=sasl_plaintext",
      "sasl.mechanisms=SCRAM-SHA-512",
      "sasl.username=tester",
      "sasl.password=secret",
    ],
  },
};

for (const [kind, setup] of Object.entries(setups)) {
  Deno.test({
    name: `librdkafka's tests pass on brokers ${kind}`,
    ignore: sources === null,
    async fn(t) {
      await using stack = new AsyncDisposableStack();
      const cluster = await TestCluster.start(3, {
        settings: { ...settings, ...setup.settings },
        optionsOf: (index) => ({ flags: [`--set=node.id=${index + 1}`, `--set=broker.rack=RACK${index + 1}`] }),
      });
      stack.defer(() => cluster.stop());
      const folder = stack.use(temporaryFolder()).path;
      const environment = await prepare(folder, cluster, setup);
      await runForeignTests(t, setup.numbers, (number) => run(number, environment));
    },
  });
}

/** Returns the numbers of the tests to run. Those from 1000 on are for manual use. */
function testNumbers(): string[] {
  const files = sources === null ? [] : Array.from(Deno.readDirSync(`${sources}/tests`), ({ name }) => name).sort();
  const byNumber = Object.groupBy(files.filter((name) => /^0\d{3}-/.test(name)), (name) => name.slice(0, 4));
  return chosenCases(byNumber).map(([number]) => number).filter((number) => !(number in skippedOfLibrdkafka));
}

/** Makes `folder` look like Kafka's distribution, whose scripts some tests call. Returns the runner's environment. */
async function prepare(
  folder: string,
  cluster: TestCluster,
  { scenario, groupProtocol = "classic", client = [] }: Setup,
): Promise<Record<string, string>> {
  const libs = `${installedFolder("kafka-tools")}/libs`;
  await Deno.mkdir(`${folder}/bin`);
  for (const [name, mainClass] of Object.entries({ ...mainClasses, "kafka-run-class": "" })) {
    const script = `#!/bin/sh\nexec java -XX:TieredStopAtLevel=1 -cp "${libs}/*:$CLASSPATH" ${mainClass} "$@"\n`;
    await Deno.writeTextFile(`${folder}/bin/${name}.sh`, script, { mode: 0o755 });
  }
  const brokers = cluster.brokers.map(({ bootstrap }) => bootstrap).join();
  const lines = [`bootstrap.servers=${brokers}`, "test.timeout.multiplier=3", ...client];
  await Deno.writeTextFile(`${folder}/test.conf`, `${lines.join("\n")}\n`);
  return {
    BROKERS: brokers,
    KAFKA_PATH: folder,
    RDKAFKA_TEST_CONF: `${folder}/test.conf`,
    TEST_KAFKA_VERSION: "4.4.0",
    TEST_SCENARIO: scenario,
    TEST_CONSUMER_GROUP_PROTOCOL: groupProtocol,
    // With this, a step that is slower than expected is only a warning.
    CI: "true",
  };
}

/** Runs the tests of one number that need a broker and belong to the scenario. */
async function run(number: string, environment: Record<string, string>): Promise<Outcome> {
  // -L leaves out the tests without a broker. -Q chooses fewer iterations, which for 0082 means none.
  const flags = number === "0082" ? "-L" : "-L -Q";
  const { success, stdout } = await new Deno.Command("sh", {
    args: ["-c", `LD_LIBRARY_PATH=../src:../src-cpp exec ./test-runner ${flags} -p1 2>&1`],
    cwd: `${sources}/tests`,
    env: { ...environment, TESTS: number },
  }).output();
  const output = stripVTControlCharacters(new TextDecoder().decode(stdout));
  // The table of results is also printed while tests run, so the last row of a test counts.
  const rows = output.matchAll(new RegExp(`^\\| (${number}\\w+) *\\| *(\\w+) \\|.*?\\|(.*)$`, "gm"));
  const verdicts = new Map(rows.map(([, name, state, reason]) => [name, `${state}${reason}`.trim()]));
  for (const [name, verdict] of verdicts) if (/^SKIPPED( Filtered .*)?$/.test(verdict)) verdicts.delete(name);
  if (!success && verdicts.values().every((verdict) => verdict === "PASSED")) verdicts.set(number, "ABORTED");
  return { output, verdicts };
}
