/** The commands of the migration guide, in its order: from a secured Apache Kafka to kaas, and back. */

import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { parseProperties } from "../../../lib/config/properties.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { groupOffsetsAt } from "../../support/clients/cluster_content.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin } from "../../support/processes/admin.ts";
import { lacksKafka, startBroker, until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { assertImportFails, ImportProcess } from "../../support/processes/import_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { javaSettings, propertiesOf } from "../../support/security/client_logins.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";
import { repositoryFolder } from "../../support/source/source_files.ts";

const ignore = lacksKafka("the migration guide") || clientCommand("kafka-clients-4.4") === null ||
  !hasOpenssl();

/** Users log in at `securePort`, with `kafka-USER.properties`. The other listener is for the test's own setup. */
async function startSecuredKafka(cleanup: AsyncDisposableStack, pki: Pki, securePort: number) {
  const port = freePort();
  const listeners = `PLAINTEXT://127.0.0.1:${port},SASL_SSL://127.0.0.1:${securePort}`;
  const settings = {
    "listeners": `${listeners},CONTROLLER://127.0.0.1:${port + 10_000}`,
    "advertised.listeners": listeners,
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": pki.path("broker.pem"),
    "sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config":
      "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
  };
  const environment = { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
  const kafka = cleanup.adopt(
    await startBroker({ apacheKafka: true, port, settings, environment }),
    (one) => one.stop(),
  );
  for (const user of ["importer", "billing"]) {
    await admin(`users create ${user} --password-file ${pki.write("password", "secret")}`, kafka);
    const login = { bootstrap: `127.0.0.1:${securePort}`, ca: pki.path("ca.crt"), mechanism: "SCRAM-SHA-512", user };
    pki.write(`kafka-${user}.properties`, propertiesOf(javaSettings({ ...login, password: "secret" })));
  }
  const setup = [
    "acls allow importer --topic * --read --operation DescribeConfigs",
    "acls allow importer --group * --on-cluster --describe --operation DescribeConfigs",
    "acls allow billing --topic orders --read --write --operation DescribeConfigs",
    "acls allow billing --group billing --group audit --group jobs --group slow --group partial --read",
    "topics create orders --partitions 2",
    "topics create _schemas --partitions 1",
    "configs alter --group jobs --group slow --set share.auto.offset.reset=earliest",
  ];
  for (const command of setup) await admin(command, kafka);
  return kafka;
}

Deno.test("Applications move from a secured Kafka to kaas and back, and get each record once", { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const pki = cleanup.use(new Pki());
  const ends = { port: freePort(), folder: pki.path("data") };
  const kafka = await startSecuredKafka(cleanup, pki, ends.port);
  const java = cleanup.adopt(ClientProcess.start("kafka-clients-4.4", kafka.bootstrap)!, (one) => one.close());

  /** Runs a line with the logins that the guide asks for, and returns its output. */
  const shell = async (line: string, expectedCode = 0) => {
    const script = `set -o pipefail
      kaas() {
        case "$*" in
          *--command-config*) ;;
          import-kafka*) set -- "$@" --command-config kafka-importer.properties ;;
          *--bootstrap*) set -- "$@" --command-config kafka-billing.properties ;;
          *) set -- "$@" --command-config data/__cluster/secure/admin.properties ;;
        esac
        ${[Deno.execPath(), ...denoArguments()].map(shellWord).join(" ")} "$@"
      }
      ${
        line.replace("kafka:9092", `127.0.0.1:${ends.port}`).replace("/data", "data").replace(
          /https:\S+/,
          "schemas.json",
        )
      }`;
    const { code, stdout, stderr } = await new Deno.Command("bash", { args: ["-c", script], cwd: pki.folder }).output();
    const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    assert.equal(code, expectedCode, `${line}\n${out}${err}`);
    return out;
  };
  const guide = await Deno.readTextFile(`${repositoryFolder}/docs/guides/migrate-from-kafka.md`);
  const commands = Array.from(guide.matchAll(/```sh\n([^`]*)/g)).flatMap(([, block]) =>
    block.match(/(?<=^ *)kaas .*/gm) ?? []
  );
  const next = (pattern: RegExp) => {
    assert.match(commands[0], pattern);
    return commands.shift()!;
  };

  // The applications: a Java producer, a Java consumer, a consumer that stays behind, and a share group.
  const AT_KAFKA = "kafka-billing.properties";
  const AT_KAAS = "billing.properties";
  const written: string[] = [];
  const read = { billing: [] as string[], audit: [] as string[], jobs: [] as string[] };
  const configOf = (file: string) =>
    Object.fromEntries(Array.from(parseProperties(pki.read(file)), ([name, { value }]) => [name, value]));
  const produce = async (file: string, prefix: string, partitions: number) => {
    await java.produce({ topic: "orders", generate: { count: 100, prefix, partitions }, config: configOf(file) });
    written.push(...Array.from({ length: 100 }, (_, at) => `${prefix}-${at}`));
  };
  const keysOf = async (file: string, flags: string) =>
    (await shell(`kaas consume orders ${flags} -f '%k\\n' --command-config ${file}`)).trim().split("\n");
  const consume = async (file: string, { auditLag }: { auditLag: number }) => {
    const member = java.member({ groupId: "billing", topics: ["orders"], config: configOf(file) });
    const keys = () =>
      member.events.flatMap((one) => one.event === "records" ? one.records.map((record) => record[3]) : []);
    await until(() => read.billing.length + keys().length >= written.length, "billing to catch up", 120_000);
    await java.stopMember(member);
    read.billing.push(...keys());
    for (const [group, flag, lag] of [["audit", "--group", auditLag], ["jobs", "--share-group", 0]] as const) {
      const count = written.length - read[group].length - lag;
      read[group].push(...await keysOf(file, `${flag} ${group} -n ${count}`));
    }
  };
  const schemas: object[] = [];
  const registerSchema = async (id: number) => {
    const version = { subject: `s${id}`, version: 1, id, schema: `{"type":"fixed","name":"f","size":${id}}` };
    const key = btoa(JSON.stringify({ keytype: "SCHEMA", subject: version.subject, version: 1, magic: 1 }));
    await java.produce({ topic: "_schemas", records: [{ key, value: btoa(JSON.stringify(version)) }] });
    schemas.push(version);
    pki.write("schemas.json", JSON.stringify({ schemas }));
  };
  await registerSchema(1);
  await produce(AT_KAFKA, "first", 2);
  await consume(AT_KAFKA, { auditLag: 30 });
  const slow = await keysOf(AT_KAFKA, "--share-group slow -n 100");

  next(/^kaas broker --data \/data --secure$/);
  cleanup.adopt(await startBroker({ dataFolder: ends.folder, flags: ["--secure"] }), (one) => one.stop());
  for (const step of [/users create/, /schemas import/, /--dry-run/]) await shell(next(step));
  {
    next(/--follow$/);
    await using follower = new ImportProcess(
      ends,
      `--follow --json --command-config ${pki.path("kafka-importer.properties")}`,
    );
    await registerSchema(2);
    await produce(AT_KAFKA, "backlog", 2);
    read.jobs.push(...await keysOf(AT_KAFKA, "--share-group jobs -n 100"));
    await follower.untilUpToDate(3);
    assert.equal(await follower.stop("SIGINT"), 0);
  }
  await shell(next(/schemas import/));
  const report = await shell(next(/--data \/data$/));
  assert.match(report, /Cut-over offsets of orders: 0:100 1:100/);

  // A share group with a backlog gets all of that, and repeats no more than the cut-over has said.
  const repeated = Number(/share group slow gets (\d+) finished/.exec(report)?.[1] ?? 0);
  slow.push(...await keysOf(AT_KAAS, `--share-group slow -n ${100 + repeated}`));
  assert.deepEqual(new Set(slow), new Set(written));

  // A team that has no rights on the cluster is told so, and can do without them.
  const asTeam = `kaas import-kafka --from kafka:9092 --data team --topics orders --command-config ${AT_KAFKA}`;
  assert.match(await shell(`${asTeam} --dry-run`, 1), /needs the right Describe on its cluster/);
  assert.match(await shell(`${asTeam} --no-acls --no-quotas`), /Imported 1 topic and the offsets of 4 groups/);

  await produce(AT_KAAS, "moved", 1);
  const lastCheck = next(/--verify/);
  await shell(lastCheck);
  await shell("echo v | kaas produce orders --key late --partition 1 --bootstrap kafka:9092");
  written.push("late");
  assert.match(await shell(lastCheck, 1), /orders\/1 .* kaas lacks offset 100/);
  await shell(next(/consume orders:1/));
  await shell(lastCheck);
  await consume(AT_KAAS, { auditLag: 30 });

  await shell(next(/consume orders:0/));
  const toEnd = next(/billing .* --to-latest/);
  for (const line of [toEnd, toEnd.replace("billing", "jobs"), next(/--export/), next(/--from-file/)]) {
    await shell(line);
  }
  // A group that had an offset in only one partition at the cut-over must get one in each.
  await admin("groups reset-offsets partial --topic orders:0 --to-earliest --execute", kafka);
  await shell(toEnd.replace("billing", "partial"));
  assert.equal((await groupOffsetsAt(kafka.port)).filter((line) => line.startsWith("partial ")).length, 2);
  await produce(AT_KAFKA, "back", 2);
  await consume(AT_KAFKA, { auditLag: 0 });
  for (const [group, keys] of Object.entries(read)) assert.deepEqual(keys.sort(), written.sort(), group);
  await shell(next(/--discard/));
  assert.deepEqual(commands, []);
});

Deno.test("Pending offsets of a transaction that the user may not describe block a cut-over", { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const pki = cleanup.use(new Pki());
  const ends = { port: freePort(), folder: pki.path("data") };
  const kafka = await startSecuredKafka(cleanup, pki, ends.port);
  using client = await RawClient.connect(kafka.port);
  // Kafka creates the topic of each type of coordinator when a client first looks for one.
  for (const keyType of [0, 1]) await new LooseClient(client).call("FindCoordinator", { key: "job", keyType }, 3);
  const producer = await transactionalAt(new WireClient(client), "job");
  await succeeds(() => producer.commitOffset("audit", "orders", 0, 1));
  // Neither user may describe the transaction, and only the importer may describe `__consumer_offsets`.
  for (const user of ["importer", "billing"]) {
    const flags = `--topics orders --no-acls --no-quotas --command-config ${pki.path(`kafka-${user}.properties`)}`;
    await assertImportFails(/the group audit has offsets of orders in an open transaction/, ends, flags);
  }
});
