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
  /** Stops the brokers when it is aborted. */
  readonly signal?: AbortSignal;
}

export interface RefusalOptions {
  /** Default: all topics. */
  readonly topic?: string;
  /** Any of Kafka's error names. Default: `NOT_ENOUGH_REPLICAS`, which clients retry. */
  readonly error?: string;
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
  createTopic(topic: string | TopicOptions): Promise<void>;
  /** Answers producers with an error and does not store their records, until {@link acceptWrites}. */
  refuseWrites(options?: RefusalOptions): Promise<void>;
  /** Ends all refusals. */
  acceptWrites(): Promise<void>;
  /** Closes all connections without answering the requests in flight. Clients can connect again at once. */
  dropConnections(): Promise<void>;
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
