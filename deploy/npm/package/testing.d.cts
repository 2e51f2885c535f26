/// <reference lib="esnext.disposable" />

/** Settings by Kafka's names, such as `{ "retention.ms": 60000 }`. */
export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface TopicOptions {
  readonly name: string;
  /** Default: the brokers' `num.partitions`, which is 1. */
  readonly partitions?: number;
  readonly config?: Settings;
}

/** Allows or denies an operation on one of `topic`, `group`, `transactionalId` and `cluster`. */
export interface Acl {
  readonly principal: string;
  readonly operation: string;
  readonly topic?: string;
  readonly group?: string;
  readonly transactionalId?: string;
  readonly cluster?: boolean;
  readonly deny?: boolean;
  readonly prefixed?: boolean;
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
  readonly acls?: readonly Acl[];
  /** Stops the brokers when it is aborted. Unlike `stop`, that reports no fault that never fired. */
  readonly signal?: AbortSignal;
}

export interface RefusalOptions {
  /** Default: all topics. */
  readonly topic?: string;
  /** Any of Kafka's error names. Default: `NOT_ENOUGH_REPLICAS`, which clients retry. */
  readonly error?: string;
}

/** Selects requests of clients. What is left out matches all. */
export interface Requests {
  /** Kafka's name, such as `Produce`, `Fetch` or `OffsetCommit`, or `Registry` for the schema registry. */
  readonly api?: string;
  readonly topic?: string;
  readonly partition?: number;
  readonly group?: string;
  readonly clientId?: string;
  /** The node id of the broker that gets the request. */
  readonly broker?: number;
  /** The first of the matching requests to select, counted from 1. */
  readonly nth?: number;
  /** How many requests. Default: 1 with `nth` and for a hold, and otherwise all. */
  readonly times?: number;
}

/** Which requests go wrong, and how. `error` needs `api`. */
export interface Fault extends Requests {
  /** Any of Kafka's error names. The request then has no effect, unless `applied` is set. */
  readonly error?: string;
  /** Carries the request out, and reports the error all the same. */
  readonly applied?: boolean;
  /** Holds the response back. */
  readonly delayMs?: number;
  /** Carries the request out, and closes the connection in place of the response. */
  readonly loseResponse?: boolean;
  /** A group, whose member is evicted just before the request is handled. */
  readonly evict?: string;
  /** The HTTP status with which the registry answers. */
  readonly status?: number;
}

/** A record to produce. `key` and `value` are text, a Uint8Array, null, or anything that JSON can hold. */
export interface Message {
  readonly key?: unknown;
  readonly value: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly partition?: number;
  /** Milliseconds since 1970. */
  readonly timestamp?: number;
}

/** `key` and `value` are text, and JSON if they have a schema. */
export interface StoredRecord {
  readonly partition: number;
  readonly offset: number;
  /** Milliseconds since 1970. */
  readonly timestamp: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly keyBytes: Uint8Array | null;
  readonly valueBytes: Uint8Array | null;
  readonly headers: Record<string, string>;
}

export interface WaitOptions {
  /** After this time, the wait rejects with who is behind, and where. Default: 30,000. */
  readonly timeoutMs?: number;
}

export interface RecordsOptions extends WaitOptions {
  /** Waits until there are at least so many. */
  readonly count?: number;
}

export interface AssignmentOptions extends WaitOptions {
  readonly group?: string;
  readonly topic?: string;
  /** Waits for at least so many. Default: 1. */
  readonly members?: number;
}

/** A consumer in a group. */
export interface Member {
  readonly group: string;
  readonly member: string;
  readonly clientId: string;
  readonly partitions: { topic: string; partition: number }[];
}

/**
 * A running cluster. Each method resolves when it has taken effect. If a fault or a hold has never fired, `clear`,
 * `reset` and `stop` do their work, and then reject.
 */
export interface Kaas extends AsyncDisposable {
  /** `HOST:PORT` of each broker. The index is the node id. */
  readonly brokers: string[];
  /** The same with commas between them, for `bootstrap.servers`. */
  readonly bootstrap: string;
  /** The schema registry, such as `http://127.0.0.1:40123`. */
  readonly registryUrl: string;
  /** The temporary folder that holds the data. */
  readonly dataFolder: string;
  /** The PEM file that clients must trust, if a listener has TLS with the generated certificate. Otherwise empty. */
  readonly caFile: string;
  /** Removes all records and faults. Keeps connections, members, topics, ACLs and schema IDs. */
  clear(): Promise<void>;
  /** Returns to the state after the start, at the same addresses. */
  reset(): Promise<void>;
  /** Copies the data into a folder that stays, and returns the command that opens it in the console. */
  keep(): Promise<{ dataFolder: string; command: string }>;
  createTopic(topic: string | TopicOptions): Promise<void>;
  /** Writes records, encoded with the topic's schema if it has one. No fault hits them. */
  produce(topic: string, records: readonly Message[]): Promise<void>;
  /** Returns the committed records, by partition and offset. */
  records(topic: string, options?: RecordsOptions): Promise<StoredRecord[]>;
  /** Resolves when a record that is sent next will be read. */
  waitForAssignment(options?: AssignmentOptions): Promise<Member[]>;
  /** Resolves when each group with members has committed everything, and no transaction is open. */
  waitUntilIdle(options?: WaitOptions): Promise<void>;
  addFault(fault: Fault): Promise<void>;
  clearFaults(): Promise<void>;
  /** Rejects if a fault or a hold has never fired. */
  checkFaults(): Promise<void>;
  /** Stops requests before they have any effect, until {@link release}. Returns a number that names the hold. */
  hold(requests: Requests): Promise<number>;
  /** Resolves when a request has been stopped by a hold (default: all). */
  waitForHold(hold?: number, options?: WaitOptions): Promise<void>;
  /** Ends a hold (default: all), and lets its requests go on. */
  release(hold?: number): Promise<void>;
  /** Removes a member, named by its member ID or client ID if there are several. Returns its member ID. */
  evict(group: string, member?: string): Promise<string>;
  /**
   * Runs `body` once, and again with one failure at each write, commit and end of a transaction of that run. Each run
   * begins with {@link clear}. Rejects at the first that fails, with its fault, ready to paste.
   */
  eachFailure(body: () => unknown): Promise<void>;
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
   * Sets the brokers' clock ahead by `ms`, and applies retention and compaction. Transactions, committed offsets and
   * the sessions of members that are gone begin to expire if their time is up. The clock of the test and its clients
   * does not change.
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
