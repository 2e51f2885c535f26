/** The brokers behind `startKaas`, all in this process. `../package/testing.d.cts` documents the methods. */

import type { KaasOptions, RefusalOptions, Settings, TopicOptions } from "../../deploy/npm/package/testing.d.cts";
import { startRegistry } from "../../lib/admin/schemas/listener.ts";
import { systemClock, until } from "../../lib/base/clock.ts";
import { ErrorCode, isRefusal } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/observability/logger.ts";
import type { Broker } from "../../lib/broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../lib/broker/handlers/shared/topic_creation.ts";
import type { BrokerInternals, Instruments } from "../../lib/broker/instruments.ts";
import { replicasOf } from "../../lib/broker/partitions/leadership/assignment_view.ts";
import { type RunningBroker, startBroker } from "../../lib/broker/start_broker.ts";
import type { Disk } from "../../lib/volume/disk/disk.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { resolveSettings } from "../broker_settings.ts";
import { type ProduceErrors, refusingWrites } from "./refused_writes.ts";
import { SkippingClock } from "./skipping_clock.ts";

const DEFAULTS: Settings = {
  "listeners": "PLAINTEXT://127.0.0.1:0",
  "registry.listen": "127.0.0.1:0",
  "group.initial.rebalance.delay.ms": 0,
  // Brokers in one process cannot crash separately, and a busy machine must not make their sessions expire.
  "broker.session.timeout.ms": 60_000,
  "log.dir.ballast.bytes": 0,
  "log.dir.reserve.bytes": 0,
};

const WAIT_MS = 30_000;
const POLL_MS = 5;

/** The controls of a cluster for tests. Methods check their arguments, which come from untyped tests. */
export class TestCluster {
  readonly #clock = new SkippingClock();
  readonly #refusals: ProduceErrors = new Map();
  readonly #nodes: BrokerInternals[] = [];
  readonly #running: RunningBroker[] = [];
  #registryUrl: string | undefined;

  constructor(private readonly dataFolder: string, private readonly logger: Logger) {}

  /** Returns the addresses of the brokers, by node id, and that of the schema registry. */
  async start(options: Omit<KaasOptions, "signal">): Promise<{ brokers: string[]; registryUrl: string }> {
    const { brokers = 1, topics = [], settings = {} } = only(options, "brokers", "topics", "settings");
    if (!Array.isArray(topics)) throw new Error("topics must be an array");
    if (!Number.isInteger(brokers) || brokers < 1) throw new Error("brokers must be a positive integer");
    const addresses: string[] = [];
    while (addresses.length < brokers) addresses.push(await this.#startBroker(addresses.length, settings));
    await this.#until("the brokers to form a cluster", ({ cluster }) => cluster.nodeIds().length === brokers);
    await Promise.all(topics.map((topic) => this.createTopic(topic)));
    return { brokers: addresses, registryUrl: this.#registryUrl ?? "" };
  }

  async createTopic(topic: string | TopicOptions): Promise<void> {
    const { name, partitions = -1, config = {} } = typeof topic === "string"
      ? { name: topic }
      : only(topic, "name", "partitions", "config");
    if (typeof name !== "string") throw new Error("a topic needs a name");
    if (!Number.isInteger(partitions)) throw new Error("partitions must be a positive integer");
    const configs = Object.entries(config).map(([name, value]) => ({ name, value: String(value) }));
    const spec = { name, numPartitions: partitions, replicationFactor: -1, assignments: [], configs };
    const outcome = await createTopic(this.#nodes[0].broker, spec);
    if (isRefusal(outcome)) throw new Error(outcome.message);
    await this.#until(`topic ${name}`, ({ topics, cluster }) => !!topics.get(name) && !!cluster.leadershipOf(name, 0));
  }

  refuseWrites(options: RefusalOptions = {}): void {
    const { topic, error = "NOT_ENOUGH_REPLICAS" } = only(options, "topic", "error");
    const code = new Map(Object.entries(ErrorCode)).get(error);
    if (!code) throw new Error(`${error} is not the name of a Kafka error`);
    this.#refusals.set(topic, code);
  }

  acceptWrites(): void {
    this.#refusals.clear();
  }

  dropConnections(): void {
    for (const connection of this.#nodes.flatMap(({ connections }) => [...connections])) {
      connection.close("dropped by the test");
    }
  }

  async movePartition(topic: string, partition = 0, to?: number): Promise<number> {
    const count = this.#nodes.length;
    if (count === 1) throw new Error("a partition needs a broker to move to: use startKaas({ brokers: 2 })");
    const { cluster } = this.#nodes[0].broker;
    const leadership = cluster.leadershipOf(topic, partition);
    if (leadership === null) throw new Error(`there is no partition ${topic}/${partition}`);
    const nodeId = to ?? (leadership.nodeId + 1) % count;
    if (!cluster.isAlive(nodeId)) throw new Error(`there is no broker ${nodeId}`);
    const before = replicasOf(leadership);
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
    if (!Number.isSafeInteger(ms) || ms < 0) throw new Error("the clock advances by a whole number of ms, at least 0");
    this.#clock.skip(ms);
    for (const { broker, maintainLogs } of this.#nodes) {
      // After a jump of the wall clock, a broker does nothing until it has renewed its session.
      await broker.session.confirm();
      await maintainLogs();
    }
  }

  /** Stops the brokers, which closes their files. */
  async stop(): Promise<void> {
    await Promise.allSettled(this.#running.map((broker) => broker.stop()));
  }

  async #startBroker(nodeId: number, settings: Settings): Promise<string> {
    const resolved = resolveSettings({
      flags: { "data": [this.dataFolder], "node-id": [`${nodeId}`] },
      set: Object.entries({ ...DEFAULTS, ...settings }).map(([name, value]) => `${name}=${value}`),
      environment: {},
      file: null,
    });
    if ("problems" in resolved) throw new Error(resolved.problems.join("; ").replaceAll("--set ", "setting "));
    const instruments: Instruments = {
      coordinatorClock: this.#clock,
      wrap: (handler, broker) => refusingWrites(handler, broker, this.#refusals),
      attach: (internals) => void this.#nodes.push(internals),
    };
    const running = await startBroker(resolved.config, this.logger.with({ nodeId }), {
      instruments,
      disk: unsyncedDisk(nodeId),
      clock: { ...systemClock, wallMs: this.#clock.wallMs },
    });
    this.#running.push(running);
    this.#registryUrl ??= startRegistry(running, resolved, this.logger)?.url;
    const [{ advertisedHost, advertisedPort }] = this.#nodes[nodeId].broker.listeners;
    this.logger.info("kaas broker started", { nodeId, port: advertisedPort });
    return `${advertisedHost}:${advertisedPort}`;
  }

  /** Waits until the condition holds on all brokers. */
  async #until(what: string, condition: (broker: Broker) => boolean): Promise<void> {
    const holds = () => this.#nodes.every(({ broker }) => condition(broker));
    if (!await until(systemClock, holds, { intervalMs: POLL_MS, timeoutMs: WAIT_MS })) {
      throw new Error(`timed out waiting for ${what}`);
    }
  }
}

/** Returns the options. Throws for an unknown option, which a test would otherwise silently run without. */
function only<Options extends object>(options: Options, ...names: (keyof Options & string)[]): Options {
  const expected = `expected { ${names.join(", ")} }`;
  if (typeof options !== "object") throw new Error(expected);
  for (const name in options) if (!names.includes(name)) throw new Error(`unknown option ${name}, ${expected}`);
  return options;
}

/** Nothing is made durable, since the folder goes with the process. */
function unsyncedDisk(nodeId: number): Disk {
  const sync = () => Promise.resolve();
  return {
    ...realDisk,
    writerId: `${nodeId}`.padStart(realDisk.writerId.length, "0"),
    open: async (...args) => Object.assign(await realDisk.open(...args), { sync }),
    syncFolder: sync,
  };
}
