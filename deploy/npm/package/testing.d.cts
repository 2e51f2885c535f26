/// <reference lib="esnext.disposable" />

/** Settings by Kafka's names, such as `{ "retention.ms": 60000 }`. */
export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface TopicOptions {
  readonly name: string;
  /** Default: the brokers' `num.partitions`, which is 1. */
  readonly partitions?: number;
  readonly config?: Settings;
}

export interface KaasOptions {
  /** Topics that exist from the start. */
  readonly topics?: readonly (string | TopicOptions)[];
  /** Number of brokers. Default: 1. */
  readonly brokers?: number;
  /** Broker settings. */
  readonly settings?: Settings;
  /** A folder with `topics.json`, `TOPIC.jsonl` and `schemas/SUBJECT.avsc` (or `.proto`, `.json`). */
  readonly fixtures?: string;
  /** Stops the brokers when it is aborted. */
  readonly signal?: AbortSignal;
}

export interface RefusalOptions {
  /** Default: all topics. */
  readonly topic?: string;
  /** Any of Kafka's error names. Default: `NOT_ENOUGH_REPLICAS`, which clients retry. */
  readonly error?: string;
}

/** Which requests of clients go wrong, and how. What is left out matches all requests, but `error` needs `api`. */
export interface Fault {
  /** Kafka's name, such as `Produce`, `Fetch` or `OffsetCommit`. */
  readonly api?: string;
  readonly topic?: string;
  /** The node id of the broker that gets the request. */
  readonly broker?: number;
  /** How many requests. Default: all, until `clearFaults` or `reset`. */
  readonly times?: number;
  /** Any of Kafka's error names. The request then has no effect, unless `applied` is set. */
  readonly error?: string;
  /** Carries the request out, and reports the error all the same. */
  readonly applied?: boolean;
  /** Holds the response back. */
  readonly delayMs?: number;
  /** Carries the request out, and closes the connection in place of the response. */
  readonly loseResponse?: boolean;
}

/** A running cluster. Each method resolves when it has taken effect. */
export interface Kaas extends AsyncDisposable {
  /** `HOST:PORT` of each broker. The index is the node id. */
  readonly brokers: string[];
  /** The same with commas between them, for `bootstrap.servers`. */
  readonly bootstrap: string;
  /** The schema registry, such as `http://127.0.0.1:40123`. */
  readonly registryUrl: string;
  /** The temporary folder that holds the data. */
  readonly dataFolder: string;
  /** Returns to the state after the start, at the same addresses. */
  reset(): Promise<void>;
  /** Copies the data into a folder that stays, and returns the command that opens it in the console. */
  keep(): Promise<{ dataFolder: string; command: string }>;
  createTopic(topic: string | TopicOptions): Promise<void>;
  addFault(fault: Fault): Promise<void>;
  clearFaults(): Promise<void>;
  /** Answers producers with an error and does not store their records, until {@link acceptWrites}. */
  refuseWrites(options?: RefusalOptions): Promise<void>;
  /** Ends all faults of `Produce`. */
  acceptWrites(): Promise<void>;
  /** Closes all connections without answering the requests in flight. Clients can connect again at once. */
  dropConnections(): Promise<void>;
  /** Returns the node id of the leader of a partition (default: 0). Waits for a failover. */
  leaderOf(topic: string, partition?: number): Promise<number>;
  /** Shuts a broker (default: 0) down, which hands its partitions to the others. */
  stopBroker(broker?: number): Promise<void>;
  /** Ends a broker (default: 0) as SIGKILL would. The others take over about a second later. */
  crashBroker(broker?: number): Promise<void>;
  /** Starts a stopped or crashed broker (default: 0) at its former address. */
  startBroker(broker?: number): Promise<void>;
  /**
   * Gives a partition (default: 0) to the broker `to` (default: the next one), and returns that broker's node id. Needs
   * at least two brokers.
   */
  movePartition(topic: string, partition?: number, to?: number): Promise<number>;
  /**
   * Sets the brokers' clock ahead by `ms`, and applies retention and compaction. Group sessions, transactions and
   * committed offsets whose time is up begin to expire. The clock of the test and its clients does not change.
   */
  advanceClock(ms: number): Promise<void>;
  /** Returns the last megabyte of the brokers' log. */
  logs(): string;
  /** Stops the brokers and removes their data. Can be called more than once. */
  stop(): Promise<void>;
}

/**
 * Starts Kafka-compatible brokers on free ports, with their data in a temporary folder. They never keep the test's
 * process alive, and end with it at the latest. Rejects if an option or a setting is invalid.
 *
 * ```ts
 * await using kaas = await startKaas({ topics: ["orders"] });
 * const kafka = new Kafka({ brokers: kaas.brokers });
 * ```
 */
export function startKaas(options?: KaasOptions): Promise<Kaas>;
