/**
 * The usual procedures of Kafka's operators, with Kafka's own tools on three brokers, each from its start to its end.
 * The tests in tests/clients/tools try the single flags on one broker.
 */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../lib/protocol/messages/init_producer_id.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { askAny, Load, longSessions, TestCluster } from "../../support/brokers/cluster_load.ts";
import { type KafkaTool, runTool, tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { type BrokerProcess, until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { chosenCases, runCases } from "../cases.ts";

const BROKER_IDS = [1, 2, 3];
/** `kafka-configs --describe` prints only headings. */
const NO_CONFIGS = /^(.* are:\n)+$/;

/** Somebody at a terminal. A command is a line whose words are separated by single spaces. */
class Operator {
  constructor(readonly cluster: TestCluster, private readonly folder: string) {}

  broker(id: number): BrokerProcess {
    return this.cluster.brokers[BROKER_IDS.indexOf(id)];
  }

  /** Runs a command that must succeed, and returns its output. */
  run(command: string, input = ""): Promise<string> {
    return tool(...this.#parse(command), input);
  }

  /** Runs a command that may fail, and returns all that it printed. */
  async attempt(command: string): Promise<string> {
    const { stdout, stderr } = await runTool(...this.#parse(command));
    return stdout + stderr;
  }

  /** Repeats a command until it prints this. Brokers learn of a change one after another. */
  async watch(command: string, expected: RegExp): Promise<void> {
    let printed = "";
    await until(async () => expected.test(printed = await this.attempt(command)), command)
      .catch(() => assert.match(printed, expected, `${command} printed:\n${printed}`));
  }

  /** Returns the path of a new file with this text or JSON. */
  async file(content: string | object): Promise<string> {
    const path = `${this.folder}/${crypto.randomUUID()}`;
    await Deno.writeTextFile(path, typeof content === "string" ? content : JSON.stringify(content));
    return path;
  }

  async createTopic(topic: string, flags = "--partitions 3 --replication-factor 3"): Promise<void> {
    assert.match(await this.run(`kafka-topics --create --topic ${topic} ${flags}`), /Created topic/);
    await this.watch(`kafka-topics --describe --topic ${topic}`, /Leader: \d/);
  }

  /** Waits until the partitions have these replicas, all in sync, and the first of them leads. */
  async placed(topic: string, lists: readonly (readonly number[])[]): Promise<void> {
    const lines = lists.map((ids, index) =>
      `Partition: ${index}\tLeader: ${ids[0]}\tReplicas: ${ids}\tIsr: [${ids}]{${ids.join().length}}\t`
    );
    await this.watch(`kafka-topics --describe --topic ${topic}`, new RegExp(lines.join(".*"), "s"));
  }

  /** Returns the files of the present and of the proposed assignment, and the proposed replicas. */
  async generate(topics: readonly string[], brokerIds: readonly number[]) {
    const toMove = await this.file({ version: 1, topics: topics.map((topic) => ({ topic })) });
    const printed = await this.run(
      `kafka-reassign-partitions --generate --topics-to-move-json-file ${toMove} --broker-list ${brokerIds}`,
    );
    const [present, proposed] = printed.match(/^\{.*\}$/gm)!;
    return { rollback: await this.file(present), plan: await this.file(proposed), lists: listsOf(proposed) };
  }

  /** Executes a plan, and verifies it until all is complete, which also removes the throttles. */
  async reassign(plan: string, flags = "--execute"): Promise<void> {
    const command = `kafka-reassign-partitions --reassignment-json-file ${plan}`;
    assert.match(await this.run(`${command} ${flags}`), /Successfully started partition reassignment/);
    await this.watch(`${command} --verify`, /^Status .*\n(Reassignment of .* completed.*\n)+\n?Clearing broker-level/);
  }

  /** Writes records of 100 bytes, in turn to the partitions. */
  async produce(topic: string, count: number, flags = ""): Promise<void> {
    const printed = await this.run(
      `kafka-producer-perf-test --topic ${topic} --num-records ${count} --record-size 100 --throughput -1 ${flags}` +
        " --command-property acks=all partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner",
    );
    assert.match(printed, new RegExp(`^${count} records sent`, "m"));
  }

  #parse(command: string): [KafkaTool, string[]] {
    const [name, ...words] = command.split(" ").filter((word) => word !== "");
    const running = this.cluster.brokers.filter((broker) => broker.pid() !== 0);
    const servers = ["--bootstrap-server", running.map(({ bootstrap }) => bootstrap).join()];
    // Only this tool takes the address after its subcommand.
    return [name as KafkaTool, name === "kafka-cluster" ? [...words, ...servers] : [...servers, ...words]];
  }
}

function listsOf(plan: string): number[][] {
  const partitions: { partition: number; replicas: number[] }[] = JSON.parse(plan).partitions;
  return partitions.sort((a, b) => a.partition - b.partition).map(({ replicas }) => replicas);
}

/** Returns the folders of all brokers in the output of `kafka-log-dirs`. */
function logDirsOf(printed: string): { logDir: string; partitions: { partition: string; size: number }[] }[] {
  return JSON.parse(printed.match(/^\{.*/m)![0]).brokers.flatMap(({ logDirs }: { logDirs: unknown[] }) => logDirs);
}

function planOf(topic: string, lists: readonly number[][]) {
  return { version: 1, partitions: lists.map((replicas, partition) => ({ topic, partition, replicas })) };
}

/** Runs `procedure` while each of three partitions is written to, and checks that no record is lost or repeated. */
async function underLoad({ cluster }: Operator, topic: string, procedure: () => Promise<void>): Promise<void> {
  const loads = [0, 1, 2].map((partition) => new Load(cluster, topic, partition));
  try {
    await procedure();
    for (const load of loads) await load.progress(5);
  } finally {
    await Promise.all(loads.map((load) => load.verify()));
  }
}

const runbooks: Record<string, (operator: Operator) => Promise<void>> = {
  async "a throttled reassignment and its rollback lose no record, and --verify removes the throttles"(operator) {
    await operator.createTopic("moved", "--replica-assignment 1:2,2:1,1:2");
    await underLoad(operator, "moved", async () => {
      const { plan, rollback, lists } = await operator.generate(["moved"], [2, 3]);
      const reassign = `kafka-reassign-partitions --reassignment-json-file ${plan}`;
      await operator.run(`${reassign} --execute --throttle 50000000 --replica-alter-log-dirs-throttle 50000000`);
      const ofTopic = "kafka-configs --describe --entity-type topics --entity-name moved";
      const ofBrokers = "kafka-configs --describe --entity-type brokers";
      await operator.watch(ofTopic, /leader\.replication\.throttled\.replicas=0:1/);
      await operator.watch(ofBrokers, /(follower\.replication\.throttled\.rate=50000000 sensitive.*){3}/s);
      await operator.reassign(plan, "--execute --additional --throttle 700000000");
      await operator.placed("moved", lists);
      for (const command of [ofTopic, ofBrokers]) await operator.watch(command, NO_CONFIGS);
      assert.match(await operator.run("kafka-reassign-partitions --list"), /No partition reassignments found/);
      await operator.reassign(rollback);
      await operator.placed("moved", [[1, 2], [2, 1], [1, 2]]);
    });
  },

  async "--cancel of a completed reassignment finds none active, and removes the throttles"(operator) {
    await operator.createTopic("cancelled", "--replica-assignment 1:2");
    const plan = await operator.file(planOf("cancelled", [[3, 2]]));
    const reassign = `kafka-reassign-partitions --reassignment-json-file ${plan}`;
    await operator.run(`${reassign} --execute --throttle 1`);
    await operator.placed("cancelled", [[3, 2]]);
    await operator.watch(`${reassign} --cancel`, /None of the specified partition reassignments are active/);
    await operator.watch("kafka-configs --describe --entity-type brokers", NO_CONFIGS);
  },

  async "a reassignment moves a partition to another log directory, and keeps its end offset"(operator) {
    await operator.createTopic("shifted", "--replica-assignment 1:2");
    await operator.produce("shifted", 100);
    const describe = "kafka-log-dirs --describe --broker-list 1 --topic-list shifted";
    const folders = async () => logDirsOf(await operator.run(describe));
    const { logDir } = (await folders()).find(({ partitions }) => partitions.length === 0)!;
    // Only the leader has a copy, so only its folder can be verified.
    const partitions = [{ topic: "shifted", partition: 0, replicas: [1, 2], log_dirs: [logDir, "any"] }];
    const plan = await operator.file({ version: 1, partitions });
    await operator.reassign(plan, "--execute --replica-alter-log-dirs-throttle 50000000");
    assert.deepEqual((await folders()).filter(({ partitions }) => partitions.length > 0).map((one) => one.logDir), [
      logDir,
    ]);
    assert.equal(await operator.run("kafka-get-offsets --topic shifted"), "shifted:0:100\n");
  },

  async "a topic's replication factor and partition count can be raised, but the count not lowered"(operator) {
    await operator.createTopic("grown", "--partitions 2 --replication-factor 1");
    const lists = [[1, 2, 3], [2, 3, 1]];
    await operator.reassign(await operator.file(planOf("grown", lists)));
    await operator.placed("grown", lists);
    await operator.run("kafka-configs --alter --topic grown --add-config min.insync.replicas=2");
    await operator.run("kafka-topics --alter --topic grown --partitions 6");
    await operator.watch(
      "kafka-topics --describe --topic grown",
      /PartitionCount: 6\tReplicationFactor: 3\t.*min\.insync\.replicas=2.*(\n.*Replicas: \d,\d,\d\t.*){6}/,
    );
    assert.match(
      await operator.attempt("kafka-topics --alter --topic grown --partitions 3"),
      /InvalidPartitions|has 6/,
    );
  },

  async "a rolling restart shrinks and restores the ISR, and ends with the preferred leaders"(operator) {
    const lists = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
    await operator.createTopic("rolled", "--replica-assignment 1:2:3,2:3:1,3:1:2 --config min.insync.replicas=2");
    const check = (kind: string) => `kafka-topics --describe --topic rolled --${kind}-partitions`;
    await underLoad(operator, "rolled", async () => {
      for (const id of BROKER_IDS) {
        assert.equal(await operator.broker(id).terminate(), 0);
        for (const kind of ["under-replicated", "at-min-isr"]) {
          await operator.watch(check(kind), new RegExp(`^(.*\tIsr: [^${id}],[^${id}]\t.*\n){3}$`));
        }
        for (const kind of ["under-min-isr", "unavailable"]) await operator.watch(check(kind), /^$/);
        await operator.broker(id).restart();
        await operator.watch("kafka-topics --describe --under-replicated-partitions", /^$/);
      }
      await operator.run("kafka-leader-election --election-type preferred --all-topic-partitions");
      await operator.placed("rolled", lists);
      const chosen = await operator.file({ partitions: [{ topic: "rolled", partition: 1 }] });
      for (const type of ["preferred", "unclean"]) {
        const election = `kafka-leader-election --election-type ${type} --path-to-json-file ${chosen}`;
        await operator.watch(election, /Valid replica already elected for partitions rolled-1/);
      }
    });
  },

  async "kafka-consumer-groups restores a group's exported offsets after a reset"(operator) {
    await operator.createTopic("read");
    await operator.produce("read", 30);
    const consume = (count: number) =>
      operator.run(`kafka-console-consumer --topic read --group app --from-beginning --max-messages ${count}`);
    await consume(30);
    const group = "kafka-consumer-groups --group app";
    const lag = async () => {
      const rows = (await operator.run(`${group} --describe`)).matchAll(/^app +read +\d +\d+ +\d+ +(\d+)/gm);
      return Array.from(rows, ([, lag]) => Number(lag)).reduce((a, b) => a + b);
    };
    await operator.watch(`${group} --describe --state`, /Empty/);
    const saved = await operator.run(`${group} --reset-offsets --all-topics --to-current --dry-run --export`);
    await operator.run(`${group} --reset-offsets --topic read --to-datetime 2020-01-01T00:00:00.000 --execute`);
    assert.equal(await lag(), 30);
    await consume(12);
    assert.equal(await lag(), 18);
    await operator.run(`${group} --reset-offsets --from-file ${await operator.file(`${saved.trim()}\n`)} --execute`);
    assert.equal(await lag(), 0);
    assert.match(await operator.run("kafka-groups --list"), /^app +Classic +consumer/m);
    assert.match(await operator.run(`${group} --delete`), /was successful/);
    assert.doesNotMatch(await operator.run("kafka-consumer-groups --list"), /^app$/m);
  },

  async "kafka-log-dirs shows a topic's size, and kafka-delete-records and retention.ms purge it"(operator) {
    await operator.createTopic("purged");
    await operator.produce("purged", 3000);
    const replicas = logDirsOf(await operator.run("kafka-log-dirs --describe --topic-list purged"))
      .flatMap(({ partitions }) => partitions);
    const stored = replicas.filter(({ size }) => size > 0).map(({ partition }) => partition);
    assert.deepEqual(stored.sort(), ["purged-0", "purged-1", "purged-2"]);

    const offsets = "kafka-get-offsets --topic purged --time";
    const ends = await operator.run(`${offsets} latest`);
    const partitions = [0, 1, 2].map((partition) => ({ topic: "purged", partition, offset: 10 + partition }));
    await operator.run(`kafka-delete-records --offset-json-file ${await operator.file({ version: 1, partitions })}`);
    assert.equal(await operator.run(`${offsets} earliest`), "purged:0:10\npurged:1:11\npurged:2:12\n");
    await operator.run("kafka-configs --alter --topic purged --add-config retention.ms=1000");
    await operator.watch(`${offsets} earliest`, new RegExp(`^${ends}$`));
    await operator.run("kafka-configs --alter --topic purged --delete-config retention.ms");
    await operator.run("kafka-topics --delete --topic purged");
    await operator.watch("kafka-log-dirs --describe", /^(?!.*purged).*"brokers"/s);
  },

  async "a broker's dynamic config overrides the cluster default, and both can be deleted"(operator) {
    const all = "kafka-configs --entity-type brokers --entity-default";
    const of = (id: number) => `kafka-configs --entity-type brokers --entity-name ${id}`;
    await operator.run(`${all} --alter --add-config log.cleaner.threads=2,num.replica.fetchers=2`);
    await operator.run(`${of(2)} --alter --add-config log.cleaner.threads=3`);
    for (const id of BROKER_IDS) {
      await operator.watch(`${of(id)} --describe --all`, new RegExp(` log.cleaner.threads=${id === 2 ? 3 : 2} `));
    }
    await operator.run(`${of(2)} --alter --delete-config log.cleaner.threads`);
    await operator.run(`${all} --alter --delete-config log.cleaner.threads,num.replica.fetchers`);
    await operator.watch(`${of(2)} --describe --all`, / log.cleaner.threads=1 /);
  },

  async "a user's SCRAM credentials, ACLs and quotas can be added, described and removed"(operator) {
    const user = "kafka-configs --entity-type users --entity-name shop";
    const acls = "--allow-principal User:shop --producer --consumer --topic shop- --group shop- " +
      "--resource-pattern-type prefixed";
    await operator.run(`${user} --alter --add-config SCRAM-SHA-512=[iterations=8192,password=secret]`);
    await operator.run(`${user} --alter --add-config producer_byte_rate=1048576,consumer_byte_rate=2097152`);
    await operator.run(`kafka-acls --add ${acls}`);
    await operator.watch(`${user} --describe`, /producer_byte_rate=1048576.*SCRAM-SHA-512=iterations=8192/s);
    await operator.watch("kafka-acls --list --topic shop-orders --resource-pattern-type match", /(User:shop.*){4}/s);
    await operator.run(`kafka-acls --remove --force ${acls}`);
    await operator.run(`${user} --alter --delete-config SCRAM-SHA-512`);
    await operator.run(`${user} --alter --delete-config producer_byte_rate,consumer_byte_rate`);
    await operator.watch("kafka-acls --list", /^$/);
    await operator.watch("kafka-configs --describe --entity-type users", /^$/);
  },

  async "kafka-transactions finds and aborts an open transaction, which unblocks read_committed"(operator) {
    await operator.createTopic("held", "--replica-assignment 2:3:1");
    await leaveTransactionOpen(operator.cluster, "held", "stuck");
    await operator.run("kafka-console-producer --topic held", "after\n");
    assert.match(await operator.run("kafka-transactions list"), /^stuck\s.*Ongoing/m);
    assert.match(await operator.run("kafka-transactions describe --transactional-id stuck"), /Ongoing.*held-0/);
    for (const id of BROKER_IDS) {
      const producers = `kafka-transactions describe-producers --topic held --partition 0 --broker-id ${id}`;
      assert.match(await operator.run(producers), /\t0\s*$/m);
      // Its coordinator knows it, so it does not count as hanging.
      const found = await operator.run(`kafka-transactions find-hanging --broker-id ${id} --max-transaction-timeout 0`);
      assert.match(found, /^Topic.*\n$/);
    }
    await operator.run("kafka-transactions abort --topic held --partition 0 --start-offset 0");
    const consume = "kafka-console-consumer --topic held --from-beginning --isolation-level read_committed";
    assert.equal(await operator.run(`${consume} --max-messages 1`), "after\n");
    await operator.run("kafka-transactions forceTerminateTransaction --transactionalId stuck");
    await operator.watch("kafka-transactions list", /^stuck\s(?!.*Ongoing)/m);
  },

  async "the tools describe the quorum and all brokers, and kafka-features accepts an upgrade to 4.4"(operator) {
    await operator.watch("kafka-metadata-quorum describe --status", /LeaderId:\s+[123]\n.*MaxFollowerLag:\s+0\n/s);
    await operator.watch("kafka-metadata-quorum describe --replication --human-readable", /Leader(.*Observer){2}/s);
    await operator.watch("kafka-broker-api-versions", /(\(id: \d rack: .*){3}/s);
    await operator.watch("kafka-cluster list-endpoints", /(\n\d +127\.0\.0\.1 .*unfenced.*){3}/);
    assert.match(await operator.run("kafka-features describe"), /metadata\.version.*FinalizedVersionLevel: 4\.4-IV2/);
    assert.match(await operator.run("kafka-features upgrade --release-version 4.4 --dry-run"), /can be upgraded/);
    assert.match(await operator.run("kafka-features upgrade --release-version 4.4"), /metadata\.version was upgraded/);
  },

  async "the producer, consumer and end-to-end latency performance tools complete their runs"(operator) {
    await operator.createTopic("measured");
    await operator.produce("measured", 20_000, "--print-metrics");
    await operator.produce("measured", 1000, "--transactional-id measuring --transaction-duration-ms 100");
    const read = await operator.run("kafka-consumer-perf-test --topic measured --num-records 21000 --timeout 60000");
    assert.match(read, /, 21000, /);
    const latency = "kafka-e2e-latency --topic measured --num-records 50 --producer-acks all --record-size 100";
    assert.match(await operator.run(latency), /Percentiles: 50th/);
  },

  // The last one, because the broker does not come back.
  async "a broker is cordoned, emptied and unregistered under load, and no record is lost"(operator) {
    await operator.run("kafka-topics --delete --if-exists --topic [a-z]+");
    await operator.createTopic("kept", "--partitions 3 --replication-factor 2");
    await underLoad(operator, "kept", async () => {
      await operator.run("kafka-configs --alter --broker 3 --add-config cordoned.log.dirs=*");
      const { plan, lists } = await operator.generate(["kept"], [1, 2]);
      await operator.reassign(plan, "--execute --throttle 50000000");
      await operator.placed("kept", lists);
      await operator.watch("kafka-log-dirs --describe --broker-list 3", /("partitions":\[\].*){2}/);
      assert.equal(await operator.broker(3).terminate(), 0);
      await operator.watch("kafka-cluster unregister --id 3", /Broker 3 is no longer registered/);
      await operator.watch("kafka-cluster list-endpoints --include-fenced-brokers", /^ID.*\n([12] .*\n){2}$/);
      await operator.watch("kafka-topics --describe --under-replicated-partitions", /^$/);
    });
  },
};

/** Writes a record to partition 0 in a transaction that nobody ends. */
async function leaveTransactionOpen(cluster: TestCluster, name: string, transactionalId: string): Promise<void> {
  await until(async () => {
    for (const broker of cluster.brokers) {
      const init = { transactionalId, transactionTimeoutMs: 900_000 };
      const { errorCode, producerId, producerEpoch } = await askAny(
        [broker],
        initProducerIdRequest,
        initProducerIdResponse,
        5,
        init,
      );
      if (errorCode !== ErrorCode.NONE) continue;
      const producer = { producerId, producerEpoch, baseSequence: 0, isTransactional: true };
      const records = buildBatch({ ...producer, timestamp: Date.now(), records: [{ value: "open" }] });
      const { responses } = await askAny([await cluster.leaderOf(name, 0)], produceRequest, produceResponse, 12, {
        transactionalId,
        acks: -1,
        timeoutMs: 30_000,
        topicData: [{ name, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
      });
      return responses[0].partitionResponses[0].errorCode === ErrorCode.NONE;
    }
    return false;
  }, "an open transaction");
}

async function startCluster(stack: AsyncDisposableStack): Promise<Operator> {
  const folder = stack.use(temporaryFolder()).path;
  await Deno.mkdir(`${folder}/data`);
  const cluster = await TestCluster.start(BROKER_IDS.length, {
    otherFolders: [`${folder}/data`],
    settings: {
      ...longSessions,
      "log.retention.check.interval.ms": "1000",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS",
    },
    optionsOf: (index) => ({ flags: [`--set=node.id=${BROKER_IDS[index]}`] }),
  });
  stack.defer(() => cluster.stop());
  const operator = new Operator(cluster, folder);
  await operator.watch("kafka-cluster list-endpoints", /(\n\d .*){3}/);
  return operator;
}

const chosen = chosenCases(runbooks);
const ignore = chosen.length === 0 || clientCommand("kafka-tools") === null;

Deno.test("Runbooks for Kafka's tools work on three brokers", { ignore }, (test) =>
  runCases(test, chosen, {
    start: startCluster,
    run: (operator, runbook) => runbook(operator),
    printLogs: ({ cluster }) => cluster.brokers.forEach((broker) => console.error(broker.logs())),
  }));
