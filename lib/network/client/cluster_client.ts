/**
 * The Kafka client of commands and the console: tracks the brokers of a cluster and routes each request to the right one.
 *
 * Retriable failures (an unreachable broker, a moving leader or coordinator) are retried until the timeout. Other
 * failures throw an error that carries the error code. `repetition.ts` says which requests are not repeated blindly.
 */

import { retry } from "../../base/async/retry.ts";
import { systemClock } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode, isRetriable, KafkaError } from "../../base/errors.ts";
import { formatAddress, type HostAndPort } from "../../base/ip_address.ts";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../protocol/messages/find_coordinator.ts";
import { metadataRequest, metadataResponse } from "../../protocol/messages/metadata.ts";
import { type Message, type ValueOf, ZERO_UUID } from "../../protocol/schema.ts";
import { BrokerRefusal } from "./broker_refusal.ts";
import { type Connect, Connection, ConnectionFailure, UnsupportedApi } from "./connection.ts";
import { CLIENT_BACKOFF, Leaders } from "./leaders.ts";
import { topicsAtStake } from "./repetition.ts";
import { connectTcp } from "./transport.ts";

export type Metadata = ValueOf<typeof metadataResponse>;
export type TopicMetadata = Metadata["topics"][number];

export interface ClusterClientOptions {
  readonly bootstrap: readonly HostAndPort[];
  /** Limits each request, and the time for its retries. */
  readonly timeoutMs: number;
  /** Default: PLAINTEXT. */
  readonly connect?: Connect | undefined;
  /** For quotas and the audit trail. Default: `kaas-admin`. */
  readonly clientId?: string;
  /** What to do if no broker answers. Default: a mention of `--bootstrap`. */
  readonly unreachableAdvice?: string;
}

const plaintext: Connect = async (address) => ({ socket: await connectTcp(address) });

/** Routes and retries requests. Must be closed after use. */
export class ClusterClient {
  /** How often a request has gone unanswered, also if its retry has succeeded. */
  connectionFailures = 0;
  /** Set while a change runs that has told its user of no loss. */
  hasPromisedNoLoss = false;
  /** Whether a partition whose files cannot be read is retried. It rarely returns before a person has acted. */
  waitsForStorage = true;
  readonly #connections = new Map<string, Connection>();
  /** The ID that each topic had when it was last asked for by name. */
  readonly #topicIds = new Map<string, string>();
  #metadata: Metadata | null = null;
  /** The brokers last heard of, for when the bootstrap brokers are gone. */
  #known: readonly HostAndPort[] = [];

  constructor(private readonly options: ClusterClientOptions) {}

  get timeoutMs(): number {
    return this.options.timeoutMs;
  }

  /** Returns a new router to the leaders of partitions. */
  leaders(): Leaders {
    return new Leaders(this, systemClock);
  }

  /** Returns another client of this cluster, with the default client ID. kaas shows its own APIs only to that one. */
  asKaasTool(): ClusterClient {
    const { clientId: _, ...options } = this.options;
    return new ClusterClient(options);
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  /** Fetches metadata for the brokers and these topics (null for all). An unknown topic has an error code. */
  async metadata(topics: readonly string[] | null): Promise<Metadata> {
    const metadata = await this.any(metadataRequest, metadataResponse, {
      topics: topics === null ? null : topics.map((name) => ({ name, topicId: ZERO_UUID })),
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: false,
    });
    for (const { name, topicId } of topics === null ? [] : metadata.topics) this.#topicIds.set(name!, topicId);
    this.#known = metadata.brokers;
    return this.#metadata = metadata;
  }

  /** Returns the node ids of all live brokers in ascending order. */
  async nodeIds(): Promise<number[]> {
    const { brokers } = this.#metadata ?? await this.metadata([]);
    return brokers.map(({ nodeId }) => nodeId).sort((a, b) => a - b);
  }

  /** Returns whether a broker has an API. */
  serves(nodeId: number, request: Message<unknown, unknown>): Promise<boolean> {
    return this.#retrying(async () => (await this.#connectionTo(nodeId)).versionOf(request) !== null);
  }

  /** Sends a request to any broker. */
  any<Input, Value>(request: Message<unknown, Input>, response: Message<Value, unknown>, value: Input): Promise<Value> {
    return this.#retrying(async () => this.#call(await this.#anyConnection(), request, response, value));
  }

  /** Sends a request to the {@link liveController}. */
  controller<Input, Value>(
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value> {
    return this.#retrying(async () => this.#call((await this.#controller()).connection, request, response, value));
  }

  /** Returns the node id of the controller, once that can be reached. Waits for a failover while another broker answers. */
  liveController(): Promise<number> {
    return this.#retrying(async () => (await this.#controller()).nodeId);
  }

  async #controller(): Promise<{ nodeId: number; connection: Connection }> {
    const { controllerId, brokers } = await this.metadata([]);
    const controller = brokers.find(({ nodeId }) => nodeId === controllerId);
    if (controller === undefined) throw new ConnectionFailure("the cluster has no controller");
    return { nodeId: controllerId, connection: await this.#connect(controller) };
  }

  /** Sends a request to the broker with this node id. */
  node<Input, Value>(
    nodeId: number,
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value> {
    return this.#retrying(async () => this.#call(await this.#connectionTo(nodeId), request, response, value));
  }

  /**
   * Sends a request to the coordinator of a group or transactional id. Retries while `codeOf` the response shows that
   * the coordinator has moved or is not ready.
   */
  coordinator<Input, Value>(
    key: string,
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
    codeOf: (reply: Value) => number,
    of: "group" | "transactional id" = "group",
  ): Promise<Value> {
    return this.#retrying(async () => {
      const found = await this.any(findCoordinatorRequest, findCoordinatorResponse, {
        key,
        keyType: of === "group" ? 0 : 1,
        coordinatorKeys: [key],
      });
      const { errorCode, errorMessage, host, port } = found.coordinators[0] ?? found;
      if (errorCode !== ErrorCode.NONE) {
        throw new BrokerRefusal(`coordinator of ${of} ${key}`, errorCode, errorMessage, "Describe");
      }
      const reply = await this.#call(await this.#connect({ host, port }), request, response, value);
      const code = codeOf(reply);
      if (isMoving(code)) throw new BrokerRefusal(`${of} ${key}`, code);
      return reply;
    });
  }

  /** @throws {ConnectionFailure} only if the request may be repeated */
  async #call<Input, Value>(
    connection: Connection,
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value> {
    try {
      return await connection.call(request, response, value, this.options);
    } catch (error) {
      if (!(error instanceof ConnectionFailure) || error instanceof UnsupportedApi) throw error;
      const names = topicsAtStake(request, connection.versionOf(request)!, value);
      if (names !== null && await this.#areUnchanged(names).catch(() => false)) throw error;
      this.connectionFailures++;
      throw new KafkaError(ErrorCode.NETWORK_EXCEPTION, error.message);
    }
  }

  async #areUnchanged(names: readonly string[]): Promise<boolean> {
    const before = new Map(names.map((name) => [name, this.#topicIds.get(name)]));
    const topics = names.length === 0 ? [] : (await this.metadata(names)).topics;
    return topics.every(({ name, topicId }) => topicId !== ZERO_UUID && topicId === before.get(name!));
  }

  async #anyConnection(): Promise<Connection> {
    const ready = this.#connections.values().find(({ isReady }) => isReady);
    if (ready !== undefined) return ready;
    const failures: string[] = [];
    for (const address of [...this.options.bootstrap, ...this.#known]) {
      try {
        return await this.#connect(address);
      } catch (error) {
        if (!(error instanceof ConnectionFailure)) throw error;
        failures.push(error.message);
      }
    }
    const { unreachableAdvice = "is the broker running? --bootstrap HOST:PORT names another one" } = this.options;
    throw new ConnectionFailure(`${[...new Set(failures)].join("; ")} (${unreachableAdvice})`);
  }

  async #connectionTo(nodeId: number): Promise<Connection> {
    const { brokers } = this.#metadata ?? await this.metadata([]);
    const broker = brokers.find((one) => one.nodeId === nodeId);
    if (broker === undefined) {
      throw new CommandFailure(`broker ${nodeId} is down, or is not advertised on this listener; see kaas brokers`);
    }
    try {
      return await this.#connect(broker);
    } catch (error) {
      this.#metadata = null;
      throw error;
    }
  }

  async #connect(address: HostAndPort): Promise<Connection> {
    const { timeoutMs, connect = plaintext, clientId = "kaas-admin" } = this.options;
    let connection = this.#connections.get(formatAddress(address));
    if (connection === undefined || connection.isClosed) {
      connection = new Connection(address, { clock: systemClock, clientId, connect, negotiatesVersions: true });
      this.#connections.set(connection.address, connection);
    }
    await connection.ready(timeoutMs);
    return connection;
  }

  /** Retries `run` until the timeout. Gives up early if no broker is reachable: most likely none is running. */
  #retrying<T>(run: () => Promise<T>): Promise<T> {
    const deadlineMs = systemClock.monotonicMs() + this.timeoutMs;
    const mayRetry = (error: unknown, attempts: number) => {
      if (systemClock.monotonicMs() >= deadlineMs) return false;
      if (error instanceof BrokerRefusal) return isMoving(error.code);
      return error instanceof ConnectionFailure && !(error instanceof UnsupportedApi) &&
        (this.#metadata !== null || attempts < 2);
    };
    const attempt = () =>
      run().catch((error) => {
        if (error instanceof ConnectionFailure && !(error instanceof UnsupportedApi)) this.connectionFailures++;
        throw error;
      });
    return retry(systemClock, attempt, { backoff: CLIENT_BACKOFF, isRetriable: mayRetry });
  }
}

/** Returns whether an error code may go away once a leader or coordinator has moved. */
export function isMoving(code: number): boolean {
  return isRetriable(code) && code !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && code !== ErrorCode.UNKNOWN_TOPIC_ID;
}
