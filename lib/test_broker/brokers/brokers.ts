/** The brokers of one cluster, all in this process: their folder, ports and clock, and which of them run. */

import { cpSync } from "node:fs";
import type { RunningEndpoint } from "../../admin/http/endpoint.ts";
import { retry } from "../../base/async/retry.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { systemClock, until } from "../../base/clock.ts";
import { errorName, isRefusal } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { withoutUnit } from "../../base/units.ts";
import type { Broker } from "../../broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../broker/handlers/shared/topic_creation.ts";
import { replicasOf } from "../../broker/partitions/leadership/assignment_view.ts";
import type { Acl } from "../../security/authorization/acl.ts";
import type { PartitionLog } from "../../storage/partition_log.ts";
import { ignoreNotFound } from "../../volume/disk/disk.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import type { Params } from "../calls.ts";
import { type LockHolders, Machine } from "./machine.ts";
import { SkippingClock } from "./skipping_clock.ts";
import { succeedCluster } from "./succession.ts";
import { type BrokerSettings, type Hooks, TestBroker } from "./test_broker.ts";

const WAITING = { intervalMs: 1, timeoutMs: 60_000 };

export interface BrokersOptions {
  readonly count: number;
  readonly hooks: Hooks;
  readonly logger: Logger;
  /** @throws {Error} */
  settingsOf(nodeId: number, dataFolder: string): Promise<BrokerSettings>;
}

export class Brokers {
  readonly dataFolder = Deno.makeTempDirSync({ prefix: "kaas-" });
  readonly nodeIds: readonly number[];
  registryUrl = "";
  /** By node id. */
  readonly #running = new Map<number, TestBroker>();
  /** Also those of brokers that are still starting. */
  readonly #machines = new Set<Machine>();
  readonly #ports = new Map<number, ReadonlyMap<string, number>>();
  readonly #locks: LockHolders = new Map();
  #clock = new SkippingClock();
  #registry: { readonly endpoint: RunningEndpoint; readonly host: TestBroker } | null = null;
  #replacements = 0;
  /** By name: the IDs from before a reset that no topic has got again yet. franz-go refuses a new ID for a topic that it knows. */
  readonly #formerTopicIds = new Map<string, string>();

  constructor(private readonly options: BrokersOptions) {
    this.nodeIds = Array.from({ length: options.count }, (_, nodeId) => nodeId);
  }

  get running(): ReadonlyMap<number, TestBroker> {
    return this.#running;
  }

  get all(): Broker[] {
    return Array.from(this.#running.values(), ({ internals }) => internals.broker);
  }

  /** @throws {Error} */
  get any(): Broker {
    const nodeId = this.nodeIds.find((one) => this.#running.has(one));
    if (nodeId === undefined) throw new Error("no broker is running");
    return this.get(nodeId).internals.broker;
  }

  /** @throws {Error} */
  require(nodeId: number): void {
    if (nodeId >= this.nodeIds.length) throw new Error(`there is no broker ${nodeId}`);
  }

  /** @throws {Error} */
  get(nodeId: number): TestBroker {
    this.require(nodeId);
    const broker = this.#running.get(nodeId);
    if (broker === undefined) throw new Error(`broker ${nodeId} is not running`);
    return broker;
  }

  /** Starts all brokers on an empty folder. */
  async begin(): Promise<void> {
    const [first, ...others] = this.nodeIds;
    await this.start([first]);
    // The others would race to create it, and the loser would wait.
    if (others.length > 0) await this.get(first).createSecret();
    await this.start(others);
  }

  /** Crashes all brokers, and calls `begin` when the folder is empty. */
  async replace(begin: () => Promise<void>): Promise<void> {
    for (const { name, topicId } of this.all.at(0)?.topics.all() ?? []) this.#formerTopicIds.set(name, topicId);
    await this.#switchOff();
    // The old data is removed on another thread, while the new brokers start.
    const old = `${this.dataFolder}-old`;
    await realDisk.rename(this.dataFolder, old);
    const { disk } = new Machine(this.#clock, this.#locks);
    await settleAll([removeFolder(old), succeedCluster(disk, this.dataFolder, ++this.#replacements).then(begin)]);
  }

  async remove(): Promise<void> {
    await this.#switchOff();
    await removeFolder(this.dataFolder);
  }

  /** Copies the data into a folder that stays. The brokers stop for that, so that the copy is whole. */
  async copy(): Promise<string> {
    const running = [...this.#running.keys()];
    // The session of a crashed broker would keep its partitions from the broker that opens the copy.
    await this.start(this.nodeIds);
    await this.takeDown(this.nodeIds, "stop");
    const dataFolder = Deno.makeTempDirSync({ prefix: "kaas-kept-" });
    cpSync(this.dataFolder, dataFolder, { recursive: true });
    await this.start(running);
    return dataFolder;
  }

  /** Starts those of the brokers that do not run. */
  async start(nodeIds: readonly number[]): Promise<void> {
    const { hooks, logger, settingsOf } = this.options;
    await settleAll(
      nodeIds.filter((nodeId) => !this.#running.has(nodeId)).map(async (nodeId) => {
        const settings = await settingsOf(nodeId, this.dataFolder);
        const machine = new Machine(this.#clock, this.#locks);
        this.#machines.add(machine);
        const ports = this.#ports.get(nodeId);
        const broker = await TestBroker.start({
          nodeId,
          settings,
          ports,
          machine,
          hooks,
          formerTopicId: (name) => this.#takeTopicId(name),
          logger: logger.with({ nodeId }),
        });
        this.#running.set(nodeId, broker);
        this.#ports.set(nodeId, broker.ports);
      }),
    );
    await this.#until("the brokers to form a cluster", ({ cluster }) => nodeIds.every((one) => cluster.isAlive(one)));
    await this.#serveRegistry();
  }

  async takeDown(nodeIds: readonly number[], how: "stop" | "crash"): Promise<void> {
    const brokers = nodeIds.map((nodeId) => this.get(nodeId));
    for (const nodeId of nodeIds) this.#running.delete(nodeId);
    await settleAll([...brokers.map((broker) => broker[how]()), this.#serveRegistry()]);
    for (const machine of this.#machines) if (!machine.isOn) this.#machines.delete(machine);
  }

  async setAcls(acls: readonly Acl[]): Promise<void> {
    const [first, ...others] = this.all.map(({ aclStore }) => aclStore);
    if (first === null) throw new Error("acls need an authorizer: leave authorizer.class.name out");
    const refusal = await first.alter(() => acls);
    if (refusal !== null) throw new Error(`acls: ${refusal.message}`);
    await Promise.all(others.map((store) => store!.reload()));
  }

  dropConnections(): void {
    for (const { internals } of this.#running.values()) {
      for (const connection of [...internals.connections]) connection.close("dropped by the test");
    }
  }

  async createTopic({ name, partitions: numPartitions = -1, config }: Params<"createTopic">): Promise<void> {
    const configs = Object.entries(config).map(([name, value]) => ({ name, value: withoutUnit(name, `${value}`) }));
    const outcome = await createTopic(this.any, {
      name,
      numPartitions,
      replicationFactor: -1,
      assignments: [],
      configs,
    });
    if (isRefusal(outcome)) throw new Error(`topic ${name}: ${outcome.message}`);
    await this.#until(`topic ${name}`, ({ topics, cluster }) => !!topics.get(name) && !!cluster.leadershipOf(name, 0));
  }

  /** Returns none for a topic that does not exist. */
  partitionsOf(topic: string): TopicPartition[] {
    return Array.from(
      { length: this.any.topics.get(topic)?.partitionCount ?? 0 },
      (_, partition) => ({ topic, partition }),
    );
  }

  /** Returns a partition's log, or else why it cannot be used at the moment. */
  async logOf({ topic, partition }: TopicPartition): Promise<PartitionLog | string> {
    const led = this.all.map(({ partitions }) => partitions.get(topic, partition)).find(Boolean);
    const log = await led?.log();
    return typeof log === "object" ? log : `${topic}/${partition} ${log ? `has ${errorName(log)}` : "has no leader"}`;
  }

  /** Waits for a leader that runs. */
  async leaderOf({ topic, partition }: TopicPartition): Promise<number> {
    const leader = ({ cluster }: Broker) => cluster.leadershipOf(topic, partition)?.nodeId ?? -1;
    if (partition >= this.partitionsOf(topic).length) throw new Error(`there is no partition ${topic}/${partition}`);
    await this.#until(
      "a leader",
      (broker) =>
        this.#running.has(leader(broker)) && leader(broker) === leader(this.any) &&
        broker.cluster.leadershipOf(topic, partition)!.movesTo === null,
    );
    return leader(this.any);
  }

  async movePartition({ topic, partition, to }: Params<"movePartition">): Promise<number> {
    if (this.nodeIds.length === 1) throw new Error("a partition needs a broker to move to: start with brokers: 2");
    const leader = await this.leaderOf({ topic, partition });
    const nodeIds = this.nodeIds.filter((nodeId) => this.#running.has(nodeId));
    const nodeId = to ?? nodeIds.find((one) => one > leader) ?? nodeIds[0];
    this.get(nodeId);
    const { cluster } = this.any;
    const before = replicasOf(cluster.leadershipOf(topic, partition)!);
    const replicas = [...new Set([nodeId, ...before])].slice(0, before.length);
    await cluster.chooseLeaders([{ topic, partition, replicas }]);
    await this.#until("the move", ({ cluster }) => {
      // Until the choice is in effect, balancing can take the partition away again.
      const now = cluster.leadershipOf(topic, partition);
      return now?.nodeId === nodeId && now.chosen === nodeId && now.movesTo === null;
    });
    return nodeId;
  }

  async advanceClock(ms: number): Promise<void> {
    // A tombstone's delete.retention.ms begins with the first compaction that sees it.
    await this.#maintainLogs();
    this.#clock.skip(ms);
    await this.#maintainLogs();
  }

  async rewindClock(): Promise<void> {
    if (this.#clock.rewind()) await Promise.all(this.all.map(({ session }) => session.confirm()));
  }

  #takeTopicId(name: string): string | undefined {
    const topicId = this.#formerTopicIds.get(name);
    this.#formerTopicIds.delete(name);
    return topicId;
  }

  /** Applies retention and compaction. */
  async #maintainLogs(): Promise<void> {
    for (const { internals: { broker, maintainLogs } } of this.#running.values()) {
      // After a jump of the wall clock, a broker does nothing until it has renewed its session.
      await broker.session.confirm();
      // Compaction leaves the active segment alone, which only a later record would end.
      for (const partition of [...broker.partitions.all()]) {
        if (!broker.topics.get(partition.topic)?.settings["cleanup.policy"].includes("compact")) continue;
        const log = await partition.log("background");
        if (typeof log !== "number") await log.roll();
      }
      await maintainLogs();
    }
  }

  async #switchOff(): Promise<void> {
    const brokers = [...this.#running.values()];
    this.#running.clear();
    await Promise.all([
      ...brokers.map((broker) => broker.crash()),
      ...Array.from(this.#machines, (machine) => machine.switchOff()),
      this.#serveRegistry(),
    ]);
    this.#machines.clear();
    this.#locks.clear();
    this.#clock = new SkippingClock();
  }

  /** Keeps the registry at its address, on any broker that runs. */
  async #serveRegistry(): Promise<void> {
    const running = [...this.#running.values()];
    if (this.#registry !== null && running.includes(this.#registry.host)) return;
    await this.#registry?.endpoint.stop();
    const endpoint = running.at(0)?.startRegistry(Number(URL.parse(this.registryUrl)?.port) || undefined);
    this.#registry = endpoint ? { endpoint, host: running[0] } : null;
    this.registryUrl ||= endpoint?.url ?? "";
  }

  /** Waits until the condition holds on all running brokers. */
  async #until(what: string, condition: (broker: Broker) => boolean): Promise<void> {
    if (!await until(systemClock, () => this.all.every(condition), WAITING)) {
      throw new Error(`timed out waiting for ${what}`);
    }
  }
}

/** On Windows, a virus scanner may have a file open for a moment. */
function removeFolder(path: string): Promise<void> {
  const remove = () => realDisk.remove(path, { recursive: true }).catch(ignoreNotFound);
  return retry(systemClock, remove, { backoff: { minMs: 50, maxMs: 200 }, timeoutMs: 2000, isRetriable: () => true });
}
