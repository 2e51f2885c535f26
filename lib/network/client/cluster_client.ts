/**
 * The admin client: tracks the brokers of a cluster and routes each request to the right one.
 *
 * Retriable failures (an unreachable broker, a moving leader or coordinator) are retried until the timeout. Other
 * failures throw an error that carries the error code.
 */

import { Leaders } from "./leaders.ts";
import { systemClock } from "../../base/clock.ts";
import { ErrorCode, errorName, isRetriable } from "../../base/errors.ts";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../protocol/messages/find_coordinator.ts";
import { metadataRequest, metadataResponse } from "../../protocol/messages/metadata.ts";
import { type Message, type ValueOf, ZERO_UUID } from "../../protocol/schema.ts";
import { Connection, ConnectionFailure } from "./connection.ts";
import type { ClientSecurity } from "../../admin/operations/security.ts";
import { CommandFailure } from "../../base/command_errors.ts";

export type Metadata = ValueOf<typeof metadataResponse>;
export type TopicMetadata = Metadata["topics"][number];

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

/** An error code returned by a broker. */
export class Refused extends CommandFailure {
  constructor(what: string, readonly errorCode: number, message: string | null = null) {
    const why = message ?? sentences[errorCode] ?? errorName(errorCode);
    super(why.startsWith(`${what} `) ? why : `${what}: ${why}`);
  }
}

const sentences: Readonly<Record<number, string>> = {
  [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]: "there is no such topic or partition",
  [ErrorCode.GROUP_ID_NOT_FOUND]: "there is no such group",
  [ErrorCode.TRANSACTIONAL_ID_NOT_FOUND]: "there is no such transactional id",
  [ErrorCode.NON_EMPTY_GROUP]: "the group has members; stop them first",
  [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC]: "members of the group consume this topic; stop them first",
  [ErrorCode.UNKNOWN_MEMBER_ID]: "the group has members; stop them first",
  [ErrorCode.OFFSET_OUT_OF_RANGE]: "the offset is not in the log",
  [ErrorCode.POLICY_VIOLATION]: "the topic's settings forbid it",
  [ErrorCode.CLUSTER_AUTHORIZATION_FAILED]: "this user lacks a right on the cluster (CLUSTER_AUTHORIZATION_FAILED)",
};

const RETRY_PAUSE_MS = 100;

/** Routes and retries admin requests. Close it after use. */
export class ClusterClient {
  readonly #bootstrap: readonly HostAndPort[];
  readonly #timeoutMs: number;
  readonly #security: ClientSecurity;
  readonly #connections = new Map<string, Connection>();
  #metadata: Metadata | null = null;
  /** The brokers last heard of, for when the bootstrap brokers are gone. */
  #known: readonly HostAndPort[] = [];

  constructor(
    { bootstrap, timeoutMs, security = {} }: {
      readonly bootstrap: readonly HostAndPort[];
      readonly timeoutMs: number;
      readonly security?: ClientSecurity;
    },
  ) {
    this.#security = security;
    this.#bootstrap = bootstrap;
    this.#timeoutMs = timeoutMs;
  }

  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** Returns a new router to the leaders of partitions. */
  leaders(): Leaders {
    return new Leaders(this, systemClock);
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  /** Fetches metadata for the brokers and these topics (null for all). An unknown topic has an error code. */
  async metadata(topics: readonly string[] | null): Promise<Metadata> {
    const metadata = await this.#retrying(async () => {
      const connection = await this.#anyConnection();
      return await connection.call(metadataRequest, metadataResponse, {
        topics: topics === null ? null : topics.map((name) => ({ name, topicId: ZERO_UUID })),
        allowAutoTopicCreation: false,
        includeTopicAuthorizedOperations: false,
      }, this.#timeoutMs);
    });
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
    return this.#retrying(async () => (await this.#connectionTo(nodeId)).serves(request));
  }

  /** Sends a request to any broker. */
  any<Input, Value>(request: Message<unknown, Input>, response: Message<Value, unknown>, value: Input): Promise<Value> {
    return this.#retrying(async () => {
      const connection = await this.#anyConnection();
      return await connection.call(request, response, value, this.#timeoutMs);
    });
  }

  /** Sends a request to the broker that the metadata names as controller. */
  controller<Input, Value>(
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value> {
    return this.#retrying(async () => {
      const { controllerId } = this.#metadata ?? await this.metadata([]);
      const connection = controllerId < 0 ? await this.#anyConnection() : await this.#connectionTo(controllerId);
      return await connection.call(request, response, value, this.#timeoutMs);
    });
  }

  /** Sends a request to the broker with this node id. */
  node<Input, Value>(
    nodeId: number,
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value> {
    return this.#retrying(async () => {
      const connection = await this.#connectionTo(nodeId);
      return await connection.call(request, response, value, this.#timeoutMs);
    });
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
      if (errorCode !== ErrorCode.NONE) throw new Refused(`coordinator of ${of} ${key}`, errorCode, errorMessage);
      const connection = await this.#connect({ host, port });
      const reply = await connection.call(request, response, value, this.#timeoutMs);
      const code = codeOf(reply);
      if (isMoving(code)) throw new Refused(`${of} ${key}`, code);
      return reply;
    });
  }

  async #anyConnection(): Promise<Connection> {
    const open = [...this.#connections.values()].find(({ isOpen }) => isOpen);
    if (open !== undefined) return open;
    const failures: string[] = [];
    for (const address of [...this.#bootstrap, ...this.#known]) {
      try {
        return await this.#connect(address);
      } catch (error) {
        if (!(error instanceof ConnectionFailure)) throw error;
        failures.push(error.message);
      }
    }
    throw new ConnectionFailure(
      `${[...new Set(failures)].join("; ")} (is the broker running? --bootstrap HOST:PORT names another one)`,
    );
  }

  async #connectionTo(nodeId: number): Promise<Connection> {
    const { brokers } = this.#metadata ?? await this.metadata([]);
    const broker = brokers.find((one) => one.nodeId === nodeId);
    if (broker === undefined) throw new CommandFailure(`there is no live broker ${nodeId}`);
    try {
      return await this.#connect(broker);
    } catch (error) {
      this.#metadata = null;
      throw error;
    }
  }

  async #connect({ host, port }: HostAndPort): Promise<Connection> {
    const key = `${host}:${port}`;
    const kept = this.#connections.get(key);
    if (kept?.isOpen) return kept;
    const connection = await Connection.open(host, port, this.#timeoutMs, this.#security);
    // An overlapping call may have connected meanwhile.
    if (this.#connections.get(key)?.isOpen) connection.close();
    else this.#connections.set(key, connection);
    return this.#connections.get(key)!;
  }

  /** Retries `run` until the timeout. Gives up early if no broker is reachable: most likely none is running. */
  async #retrying<T>(run: () => Promise<T>): Promise<T> {
    const deadline = performance.now() + this.#timeoutMs;
    for (let tries = 1;; tries++) {
      try {
        return await run();
      } catch (error) {
        const isPassing = error instanceof Refused ? isMoving(error.errorCode) : error instanceof ConnectionFailure;
        const isHopeless = error instanceof ConnectionFailure && this.#metadata === null && tries >= 2;
        if (!isPassing || isHopeless || performance.now() > deadline) {
          throw error instanceof ConnectionFailure ? new CommandFailure(error.message) : error;
        }
        await pause();
      }
    }
  }
}

function isMoving(code: number): boolean {
  return isRetriable(code) && code !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS));
}
