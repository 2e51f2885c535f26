/**
 * The brokers of `kaas test-broker`, all in this process, with a method for each of its calls.
 *
 * A reset crashes all brokers, and starts new ones on an empty folder and the same ports. So nothing can outlive it.
 */

import { cpSync } from "node:fs";
import { rm } from "node:fs/promises";
import type { RunningEndpoint } from "../../lib/admin/http/endpoint.ts";
import { shellWord } from "../../lib/base/advice.ts";
import { settleAll } from "../../lib/base/async/settle_all.ts";
import { systemClock, systemRandom, until } from "../../lib/base/clock.ts";
import { isRefusal } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/observability/logger.ts";
import { withoutUnit } from "../../lib/base/units.ts";
import type { Broker } from "../../lib/broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../lib/broker/handlers/shared/topic_creation.ts";
import { replicasOf } from "../../lib/broker/partitions/leadership/assignment_view.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import type { Params } from "./calls.ts";
import { Faults } from "./faults.ts";
import type { Fixtures } from "./fixtures.ts";
import { type LockHolders, Machine } from "./machine.ts";
import { SkippingClock } from "./skipping_clock.ts";
import { succeedCluster } from "./succession.ts";
import { TestBroker } from "./test_broker.ts";

const WAITING = { intervalMs: 1, timeoutMs: 60_000 };
const REMOVAL = { recursive: true, force: true, maxRetries: 5 };

export interface TestClusterOptions {
  readonly logger: Logger;
  logs(): string;
  /** What the user types to run kaas. */
  readonly kaas: string | undefined;
}

export class TestCluster implements AsyncDisposable {
  readonly #dataFolder = Deno.makeTempDirSync({ prefix: "kaas-" });
  readonly #faults = new Faults();
  /** The running brokers, by node id. */
  readonly #brokers = new Map<number, TestBroker>();
  /** Also those of brokers that are still starting. */
  readonly #machines = new Set<Machine>();
  readonly #ports = new Map<number, ReadonlyMap<string, number>>();
  readonly #locks: LockHolders = new Map();
  #clock = new SkippingClock();
  #registry: { readonly endpoint: RunningEndpoint; readonly host: TestBroker } | null = null;
  #registryUrl = "";
  #initial: Params<"start"> | null = null;
  #fixtures: Fixtures | null = null;
  #resets = 0;

  constructor(private readonly options: TestClusterOptions) {}

  async start(params: Params<"start">) {
    if (this.#initial !== null) throw new Error("the brokers have been started already");
    if (params.fixtures !== undefined) {
      this.#fixtures = await (await import("./fixtures.ts")).Fixtures.read(params.fixtures, params.topics);
    }
    const clusterId = systemRandom.uuid().replaceAll("-", "").slice(0, 21) + "A";
    this.#initial = { ...params, settings: { "cluster.id": clusterId, ...params.settings } };
    await this.#begin().catch(async (error) => {
      await this.#wipe();
      this.#initial = this.#fixtures = null;
      throw error;
    });
    const brokers = this.#nodeIds.map((nodeId) => this.#brokers.get(nodeId)!.address);
    return { brokers, bootstrap: brokers.join(), registryUrl: this.#registryUrl, dataFolder: this.#dataFolder };
  }

  async reset(): Promise<void> {
    this.#requireBroker(0);
    await this.#switchOff();
    // The old data is removed on another thread, while the new brokers start.
    const old = `${this.#dataFolder}-old`;
    await realDisk.rename(this.#dataFolder, old);
    const { disk } = new Machine(this.#clock, this.#locks);
    await settleAll([
      rm(old, REMOVAL),
      succeedCluster(disk, this.#dataFolder, ++this.#resets).then(() => this.#begin()),
    ]);
  }

  /** Copies the data into a folder that stays. The brokers stop for that, so that the copy is whole. */
  async keep(): Promise<{ dataFolder: string; command: string }> {
    const running = [...this.#brokers.keys()];
    // The session of a crashed broker would keep its partitions from the broker that opens the copy.
    await this.#startBrokers(this.#nodeIds.filter((nodeId) => !running.includes(nodeId)));
    await this.#takeDown(this.#nodeIds, (broker) => broker.stop());
    const dataFolder = Deno.makeTempDirSync({ prefix: "kaas-kept-" });
    cpSync(this.#dataFolder, dataFolder, { recursive: true });
    await this.#startBrokers(running);
    await this.#serveRegistry();
    const { kaas = "kaas" } = this.options;
    return { dataFolder, command: `${kaas} broker --data ${shellWord(dataFolder)} --listen localhost:0` };
  }

  logs(): string {
    return this.options.logs();
  }

  async createTopic({ name, partitions: numPartitions = -1, config }: Params<"createTopic">): Promise<void> {
    const configs = Object.entries(config).map(([name, value]) => ({ name, value: withoutUnit(name, `${value}`) }));
    const outcome = await createTopic(this.#any, {
      name,
      numPartitions,
      replicationFactor: -1,
      assignments: [],
      configs,
    });
    if (isRefusal(outcome)) throw new Error(`topic ${name}: ${outcome.message}`);
    await this.#until(`topic ${name}`, ({ topics, cluster }) => !!topics.get(name) && !!cluster.leadershipOf(name, 0));
  }

  addFault(fault: Params<"addFault">): void {
    this.#requireBroker(fault.broker ?? 0);
    this.#faults.add(fault);
  }

  clearFaults(): void {
    this.#faults.clear();
  }

  refuseWrites(params: Params<"refuseWrites">): void {
    this.addFault({ api: "Produce", ...params, applied: false, delayMs: 0, loseResponse: false });
  }

  acceptWrites(): void {
    this.#faults.clear("Produce");
  }

  dropConnections(): void {
    for (const { internals } of this.#brokers.values()) {
      for (const connection of [...internals.connections]) connection.close("dropped by the test");
    }
  }

  /** Waits for a leader that runs. */
  async leaderOf({ topic, partition }: Params<"leaderOf">): Promise<number> {
    const leader = ({ cluster }: Broker) => cluster.leadershipOf(topic, partition)?.nodeId ?? -1;
    if (partition >= (this.#any.topics.get(topic)?.partitionCount ?? 0)) {
      throw new Error(`there is no partition ${topic}/${partition}`);
    }
    await this.#until(
      "a leader",
      (broker) =>
        this.#brokers.has(leader(broker)) && leader(broker) === leader(this.#any) &&
        broker.cluster.leadershipOf(topic, partition)!.movesTo === null,
    );
    return leader(this.#any);
  }

  async movePartition({ topic, partition, to }: Params<"movePartition">): Promise<number> {
    if (this.#started.brokers === 1) throw new Error("a partition needs a broker to move to: start with brokers: 2");
    const leader = await this.leaderOf({ topic, partition });
    const nodeIds = this.#nodeIds.filter((nodeId) => this.#brokers.has(nodeId));
    const nodeId = to ?? nodeIds.find((one) => one > leader) ?? nodeIds[0];
    this.#running(nodeId);
    const { cluster } = this.#any;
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

  stopBroker({ broker }: Params<"stopBroker">): Promise<void> {
    return this.#takeDown([broker], (one) => one.stop());
  }

  crashBroker({ broker }: Params<"crashBroker">): Promise<void> {
    return this.#takeDown([broker], (one) => one.crash());
  }

  async startBroker({ broker }: Params<"startBroker">): Promise<void> {
    this.#requireBroker(broker);
    if (this.#brokers.has(broker)) throw new Error(`broker ${broker} is running`);
    await this.#startBrokers([broker]);
    await this.#serveRegistry();
  }

  async advanceClock({ ms }: Params<"advanceClock">): Promise<void> {
    this.#requireBroker(0);
    // A tombstone's delete.retention.ms begins with the first compaction that sees it.
    await this.#maintainLogs();
    this.#clock.skip(ms);
    await this.#maintainLogs();
  }

  /** Applies retention and compaction. */
  async #maintainLogs(): Promise<void> {
    for (const { internals: { broker, maintainLogs } } of this.#brokers.values()) {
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

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#wipe();
  }

  get #started(): Params<"start"> {
    if (this.#initial === null) throw new Error("the first call must be start");
    return this.#initial;
  }

  get #nodeIds(): number[] {
    return Array.from({ length: this.#started.brokers }, (_, nodeId) => nodeId);
  }

  get #any(): Broker {
    const nodeId = this.#nodeIds.find((one) => this.#brokers.has(one));
    if (nodeId === undefined) throw new Error("no broker is running");
    return this.#running(nodeId).internals.broker;
  }

  #requireBroker(nodeId: number): void {
    if (nodeId >= this.#started.brokers) throw new Error(`there is no broker ${nodeId}`);
  }

  #running(nodeId: number): TestBroker {
    this.#requireBroker(nodeId);
    const broker = this.#brokers.get(nodeId);
    if (broker === undefined) throw new Error(`broker ${nodeId} is not running`);
    return broker;
  }

  /** Brings an empty folder to the state in which each test starts. */
  async #begin(): Promise<void> {
    const [first, ...others] = this.#nodeIds;
    await this.#faults.holdingClients(async () => {
      await this.#startBrokers([first]);
      // The others would race to create it, and the loser would wait.
      if (others.length > 0) await this.#running(first).createSecret();
      await this.#startBrokers(others);
      await settleAll((this.#fixtures?.topics ?? this.#started.topics).map((topic) => this.createTopic(topic)));
      await this.#fixtures?.load(this.#any.listeners[0]);
    });
    await this.#serveRegistry();
  }

  async #wipe(): Promise<void> {
    await this.#switchOff();
    await rm(this.#dataFolder, REMOVAL);
  }

  async #switchOff(): Promise<void> {
    const brokers = [...this.#brokers.values()];
    this.#brokers.clear();
    await Promise.all([
      ...brokers.map((broker) => broker.crash()),
      ...Array.from(this.#machines, (machine) => machine.switchOff()),
      this.#serveRegistry(),
    ]);
    this.#machines.clear();
    this.#locks.clear();
    this.#faults.clear();
    this.#clock = new SkippingClock();
  }

  async #startBrokers(nodeIds: readonly number[]): Promise<void> {
    await settleAll(nodeIds.map(async (nodeId) => {
      const machine = new Machine(this.#clock, this.#locks);
      this.#machines.add(machine);
      const broker = await TestBroker.start({
        nodeId,
        dataFolder: this.#dataFolder,
        settings: this.#started.settings,
        ports: this.#ports.get(nodeId),
        machine,
        faults: this.#faults,
        logger: this.options.logger.with({ nodeId }),
      });
      this.#brokers.set(nodeId, broker);
      this.#ports.set(nodeId, broker.ports);
    }));
    await this.#until("the brokers to form a cluster", ({ cluster }) => nodeIds.every((one) => cluster.isAlive(one)));
  }

  async #takeDown(nodeIds: readonly number[], how: (broker: TestBroker) => Promise<void>): Promise<void> {
    const brokers = nodeIds.map((nodeId) => this.#running(nodeId));
    for (const nodeId of nodeIds) this.#brokers.delete(nodeId);
    await settleAll([...brokers.map(how), this.#serveRegistry()]);
  }

  /** Keeps the registry at its address, on any broker that runs. */
  async #serveRegistry(): Promise<void> {
    const running = [...this.#brokers.values()];
    if (this.#registry !== null && running.includes(this.#registry.host)) return;
    await this.#registry?.endpoint.stop();
    const endpoint = running.at(0)?.startRegistry(Number(URL.parse(this.#registryUrl)?.port) || undefined);
    this.#registry = endpoint ? { endpoint, host: running[0] } : null;
    this.#registryUrl ||= endpoint?.url ?? "";
  }

  /** Waits until the condition holds on all running brokers. */
  async #until(what: string, condition: (broker: Broker) => boolean): Promise<void> {
    const holds = () => this.#brokers.values().every(({ internals }) => condition(internals.broker));
    if (!await until(systemClock, holds, WAITING)) throw new Error(`timed out waiting for ${what}`);
  }
}
