/** Starts the brokers of a setup, runs the oracle against them, and restarts them when it asks. */
import { clientCommand, installedFolder } from "../support/clients/toolchain.ts";
import { forGroupTypes } from "../support/groups/group_requests.ts";
import { type BrokerOptions, type BrokerProcess, startBroker } from "../support/processes/broker_process.ts";
import { freePort } from "../support/processes/ports.ts";
import { temporaryFolder } from "../support/volumes/temporary_folder.ts";

/** For each setup: its brokers, its share of the time of a run, and how many of its scripts are recorded. */
export const setups = {
  single: { brokers: 1, share: 0.45, recorded: 220 },
  cluster: { brokers: 3, share: 0.15, recorded: 24 },
  restart: { brokers: 1, share: 0.1, recorded: 16 },
  kill: { brokers: 1, share: 0.1, recorded: 24 },
  legacy: { brokers: 1, share: 0.1, recorded: 24 },
  secure: { brokers: 1, share: 0.1, recorded: 24 },
  timed: { brokers: 1, share: 0.02, recorded: 12 },
  cleaned: { brokers: 1, share: 0.05, recorded: 24 },
};

export type Setup = keyof typeof setups;
export const setupNames = Object.keys(setups) as Setup[];

/** No retention, because many records have old timestamps, and no waiting for further members of a group. */
const commonSettings = {
  "log.retention.ms": "-1",
  "errors.deadletterqueue.topic.name.prefix": "",
  "group.initial.rebalance.delay.ms": "0",
  ...forGroupTypes("assignment.interval.ms", "0"),
  "group.streams.initial.rebalance.delay.ms": "0",
  // Members must outlast the wait for a restart.
  ...forGroupTypes("session.timeout.ms", "600000"),
  ...forGroupTypes("max.session.timeout.ms", "600000"),
  // These have an effect only on Kafka.
  ...forGroupTypes("assignor.offload.enable", "false"),
  "group.streams.topology.description.plugin.class":
    "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin",
  // The rest only saves time.
  "offsets.topic.num.partitions": "3",
  "transaction.state.log.num.partitions": "3",
  "share.coordinator.state.topic.num.partitions": "3",
  "replica.fetch.backoff.ms": "50",
  "replica.fetch.wait.max.ms": "50",
};

function setupSettings(setup: Setup): Record<string, string> {
  // Patterns can match the offsets topic, which has six partitions in kaas.
  if (setup === "timed") {
    return {
      ...setupSettings("single"),
      "offsets.retention.check.interval.ms": "100",
      "offsets.topic.num.partitions": "6",
    };
  }
  if (setup === "cleaned") {
    const eager = { "log.cleaner.backoff.ms": "50", "log.retention.check.interval.ms": "50" };
    return { ...setupSettings("single"), ...eager };
  }
  // A long session timeout keeps leaders stable on an overloaded machine. Setups with restarts keep the default,
  // because a killed broker waits for its old session to expire.
  return setup === "kill" || setup === "restart" ? {} : { "broker.session.timeout.ms": "60000" };
}

/** The first listener stays open, for super users. */
const securitySettings = {
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users": "User:ANONYMOUS",
  "sasl.enabled.mechanisms": "SCRAM-SHA-256",
  "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config":
    "org.apache.kafka.common.security.scram.ScramLoginModule required;",
  "delegation.token.secret.key": "secret",
  "connection.failed.authentication.delay.ms": "0",
};

/** The launcher puts Kafka's controller this far above the broker's port. */
const CONTROLLER_PORT_DISTANCE = 10_000;

/** Returns the folder of a setup's recordings. */
export function recordingsOf(setup: Setup): string {
  return `${import.meta.dirname}/recorded/${setup}`;
}

/** Runs the oracle and returns its exit code. Kafka is not started if `flags` has `-replay`. `signal` ends the run. */
export async function runOracle(setup: Setup, flags: readonly string[], signal?: AbortSignal): Promise<number> {
  const command = clientCommand("oracle");
  if (command === null) throw new Error("the oracle needs Go");
  await using cleanup = new AsyncDisposableStack();
  const start = async (options: BrokerOptions) => {
    const sasl = setup === "secure" && `127.0.0.1:${freePort()}`;
    const broker = cleanup.adopt(await startBroker(sasl ? secured(options, sasl) : options), (one) => one.stop());
    return sasl ? { ...broker, bootstrap: `${broker.bootstrap}+${sasl}` } : broker;
  };
  const dataFolder = cleanup.use(temporaryFolder()).path;
  const kafka: BrokerProcess[] = [];
  const kaas: BrokerProcess[] = [];
  for (let id = 1; id <= setups[setup].brokers; id++) {
    if (!flags.includes("-replay")) kafka.push(await start(kafkaOptions(setup, id, kafka.at(0))));
    const settings = { ...commonSettings, ...setupSettings(setup) };
    kaas.push(await start({ dataFolder, settings, flags: ["--node-id", String(id)] }));
  }
  const control = cleanup.use(Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    // Kafka is slower and starts first, so that the timers of both begin at about the same time.
    await restart([...kafka, ...kaas], await request.text());
    return new Response();
  }));
  const servers = [kafka, kaas].map((side) => side.map(({ bootstrap }) => bootstrap).join(",")).filter(Boolean);
  const { code } = await new Deno.Command(command[0], {
    args: [...servers, "-setup", setup, "-restart", `http://127.0.0.1:${control.addr.port}`, ...flags],
    cwd: import.meta.dirname,
    stdin: "null",
    signal,
  }).spawn().status;
  if (code === 2) console.error(kaas.map((broker) => broker.logs().slice(-2000)).join("\n"));
  return code;
}

async function restart(brokers: readonly BrokerProcess[], signal: string): Promise<void> {
  await Promise.all(brokers.map((broker) => signal === "SIGKILL" ? broker.kill() : broker.terminate()));
  for (const broker of brokers) await broker.restart();
}

/** The first broker of a cluster is its controller. */
function kafkaOptions(setup: Setup, id: number, first: BrokerProcess | undefined): BrokerOptions {
  const port = freePort();
  const environment: Record<string, string> = { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
  if (setup === "legacy") {
    const folder = installedFolder("kafka-3.9");
    if (folder === null) throw new Error("the setup legacy needs Kafka 3.9");
    environment.KAFKA_LIBS = `${folder}/libs`;
  }
  const joining = first && {
    "process.roles": "broker",
    "node.id": String(id),
    "listeners": `PLAINTEXT://127.0.0.1:${port}`,
    "controller.quorum.voters": `1@127.0.0.1:${first.port + CONTROLLER_PORT_DISTANCE}`,
  };
  // By default, a kill undoes the DeleteRecords of the last minute.
  const saving = setup === "kill" && { "log.flush.start.offset.checkpoint.interval.ms": "200" };
  const prompt = (setup === "kill" || setup === "cleaned") && { "log.initial.task.delay.ms": "0" };
  // Kafka's periodic rebalance would move leaders in the middle of a script.
  const steady = setup === "cluster" && { "auto.leader.rebalance.enable": "false" };
  const settings = { ...commonSettings, ...setupSettings(setup), ...steady, ...joining, ...saving, ...prompt };
  return { apacheKafka: true, port, environment, settings };
}

/** Adds an authorizer, and a SASL listener at `address`. */
function secured(options: BrokerOptions, address: string): BrokerOptions {
  const { apacheKafka, port = freePort(), settings, flags = [] } = options;
  const listeners = `PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://${address}`;
  const ofKafka = apacheKafka && {
    "listeners": `${listeners},CONTROLLER://127.0.0.1:${port + CONTROLLER_PORT_DISTANCE}`,
    "advertised.listeners": listeners,
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
  };
  return {
    ...options,
    port,
    settings: { ...settings, ...securitySettings, ...ofKafka },
    flags: [...flags, `--listen=SASL_PLAINTEXT=${address}`],
  };
}
