/**
 * The schema registry as each broker offers it. Every call runs on the owner of the journal, except for a lookup by
 * ID that the broker has made before; see `known_lookups.ts`. So what has been answered is at once true on all brokers.
 *
 * Calls that may parse a schema or wait for the volume are *slow*. They have their own connections and queues, so that
 * plain lookups never wait behind them. In each queue, a client has one call under way.
 */

import { Buffer } from "node:buffer";
import { KeyedMutex } from "../../base/async/mutex.ts";
import { Backoff } from "../../base/async/retry.ts";
import { unlessHung } from "../../base/async/unless_hung.ts";
import { clientOf, limitReached, runAsClient } from "../../base/client.ts";
import { sleep } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import type { MemoryBudget } from "../../base/memory_budget.ts";
import { errorText } from "../../base/observability/logger.ts";
import { BROKER_PRINCIPAL } from "../../base/principal.ts";
import { readGeneration, skippedSchemaIds } from "../../cluster/membership/generation_file.ts";
import { SCHEMA_SHARDS } from "../../cluster/membership/shard_layout.ts";
import { type BufferSizes, FULL_SIZES } from "../../config/memory_plan.ts";
import type { InterBrokerConnections } from "../../network/client/broker_connections.ts";
import { forwardRegistryCallRequest, forwardRegistryCallResponse } from "../../protocol/messages/schema_registry.ts";
import {
  refuseCall,
  type RegistryCall,
  RegistryCode,
  RegistryError,
  type RegistryReply,
  replyOfRefusal,
} from "../../registry/api.ts";
import { Registry } from "../../registry/registry.ts";
import { answerCall } from "../../registry/routes.ts";
import { SchemaThread } from "../../registry/schema_thread.ts";
import { SchemaStore } from "../../registry/store.ts";
import type { Authorizer, Caller } from "../../security/authorization/authorizer.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import type { Platform } from "../../volume/platform.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { SchemaShard, SchemaShards } from "../shards/schema_shard.ts";
import { KnownLookups } from "./known_lookups.ts";

/** How long a call waits for an owner, in session timeouts. */
const FAILOVER_SESSIONS = 3;
const FORWARD_MS = 60_000;
const MAX_PATH_LENGTH = 10_000;
/** What a waiting call is charged besides its text. */
const CALL_BYTES = 4096;
const PROBE: RegistryCall = { method: "GET", path: "/", body: "" };
const REVISION: RegistryCall = { method: "GET", path: "/kaas/revision", body: "" };
/** From the owner to the other brokers. */
const FORGET: RegistryCall = { method: "FORGET", path: "", body: "" };
const BROKER: Caller = { principal: BROKER_PRINCIPAL, clientHost: "" };
const API = "SchemaRegistry";

export interface SchemaServiceOptions extends Platform {
  readonly clusterId: string;
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly sessionMs: number;
  readonly cluster: Cluster;
  readonly shards: SchemaShards;
  readonly authorizer: Authorizer;
  readonly memory: MemoryBudget;
  readonly threadModule: string | null;
  readonly sizes?: BufferSizes["schemas"];
  /** Connections to the other brokers, which `stop` closes. */
  readonly connections: Record<"quick" | "slow", InterBrokerConnections>;
}

export class SchemaService {
  readonly #queues = { quick: new KeyedMutex(), slow: new KeyedMutex() };
  readonly #thread: SchemaThread;
  readonly #registries = new WeakMap<Journal, Promise<Registry>>();
  readonly #known: KnownLookups;
  #isStopped = false;

  constructor(private readonly options: SchemaServiceOptions) {
    this.#thread = new SchemaThread(options.clock, options.threadModule, options.sizes);
    this.#known = new KnownLookups({
      clock: options.clock,
      maxBytes: (options.sizes ?? FULL_SIZES.schemas).lookupBytes,
      currentRevision: () =>
        this.#askOwner(REVISION, BROKER).then(({ status, body }) => status === 200 ? body : null, () => null),
    });
  }

  /** Answers a call, and waits for a failover if necessary. A change is durable when it is answered. */
  async call(call: RegistryCall, caller: Caller): Promise<RegistryReply> {
    if (call.method !== "GET" || this.#isStopped) return await this.#askOwner(call, caller);
    // Cache by principal: an ID can belong to several subjects, and the reply names one that the caller may see.
    const key = `${call.path}\n${caller.principal.id}`;
    return this.#known.get(key, this.options.authorizer.accessOf(caller, API)) ??
      await this.#known.learn(key, () => this.#askOwner(call, caller));
  }

  /** Answers a call from another broker. Resolves to null if that needs the owner, and this broker is not. */
  async answerForwarded(call: RegistryCall, caller: Caller): Promise<RegistryReply | null> {
    if (call.method !== FORGET.method || !caller.principal.isBroker) return await this.#answerAsOwner(call, caller);
    this.#known.forget();
    return { status: 200, body: "" };
  }

  stop(): void {
    this.#isStopped = true;
    this.#known.forget();
    this.#thread.close();
    for (const connections of Object.values(this.options.connections)) connections.close();
  }

  async #askOwner(call: RegistryCall, caller: Caller): Promise<RegistryReply> {
    const { clock, sessionMs, connections, memory: { console: pool } } = this.options;
    const lane = isSlow(call) ? "slow" : "quick";
    const client = clientOf(caller);
    const bytes = CALL_BYTES + call.path.length + 2 * call.body.length;
    const deadlineMs = clock.monotonicMs() + FAILOVER_SESSIONS * sessionMs;
    if (call.path.length > MAX_PATH_LENGTH) {
      limitReached("the bound on registry requests", client);
      return new RegistryError(RegistryCode.TOO_LARGE, "the path is too long").reply;
    }
    if (!pool.admitsBriefly(client, bytes)) {
      return new RegistryError(RegistryCode.BUSY, "too many calls are waiting").reply;
    }
    pool.charge(client, bytes);
    try {
      return await this.#queues[lane].run(client, () => this.#route(call, caller, connections[lane], deadlineMs));
    } catch (error) {
      return replyOfRefusal(error);
    } finally {
      pool.charge(client, -bytes);
    }
  }

  /** Resolves to null if this broker is not the owner. */
  async #answerAsOwner(call: RegistryCall, caller: Caller): Promise<RegistryReply | null> {
    const { shards, authorizer, logger } = this.options;
    // An owner whose session has been revoked would deny the IDs that its successor has handed out.
    if (!await shards.isCurrent()) return null;
    const shard = shards.ofShard(0);
    try {
      if (shard.journal === null) await shard.open({ creates: call.method !== "GET" });
      if (shard.availability !== ErrorCode.NONE) return null;
      const registry = await this.#registryOf(shard);
      const { revision } = registry;
      const access = authorizer.accessOf(caller, API);
      try {
        return await runAsClient(clientOf(caller), () => answerCall(registry, access, call));
      } finally {
        if (call.method !== "GET" && registry.revision !== revision) await this.#makeAllForget();
      }
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof DiskError)) return replyOfRefusal(error);
      if (isRepeatable(call) && shards.ofShard(0) !== shard) return null;
      logger.error("the schema registry cannot use its journal", { error: errorText(error) });
      return new RegistryError(RegistryCode.STORAGE, "the registry cannot use the volume; see the brokers' logs").reply;
    }
  }

  /** Waits for each broker until it has answered, or counts as dead. */
  async #makeAllForget(): Promise<void> {
    const { clock, cluster, nodeId, connections, sessionMs } = this.options;
    this.#known.forget();
    await Promise.all(
      cluster.nodeIds().filter((other) => other !== nodeId).map((other) => {
        const telling = connections.quick.call(
          other,
          forwardRegistryCallRequest,
          forwardRegistryCallResponse,
          0,
          requestOf(FORGET, BROKER),
          sessionMs,
        );
        return unlessHung(clock, () => !cluster.isAlive(other), telling);
      }),
    );
  }

  async #route(
    call: RegistryCall,
    caller: Caller,
    connections: InterBrokerConnections,
    deadlineMs: number,
  ): Promise<RegistryReply> {
    const { clock, shards } = this.options;
    if (!isRepeatable(call)) await this.#route(PROBE, caller, connections, deadlineMs);
    const backoff = new Backoff({ minMs: 10, maxMs: 250 });
    do {
      const reply =
        await (shards.owned.size > 0 ? this.#answerAsOwner(call, caller) : this.#forward(call, caller, connections));
      if (reply !== null) return reply;
      await sleep(clock, backoff.nextMs());
    } while (!this.#isStopped && clock.monotonicMs() < deadlineMs);
    return refuseCall("NO_OWNER", "the broker that owns the registry does not respond");
  }

  /** Resolves to null if the call should be made again. */
  async #forward(
    call: RegistryCall,
    caller: Caller,
    connections: InterBrokerConnections,
  ): Promise<RegistryReply | null> {
    const { clock, cluster, nodeId } = this.options;
    const ownerNow = () => cluster.coordinatorOf(SCHEMA_SHARDS, 0);
    const owner = ownerNow();
    if (owner === null || owner === nodeId) return null;
    const request = requestOf(call, caller);
    const asking = connections.call(
      owner,
      forwardRegistryCallRequest,
      forwardRegistryCallResponse,
      0,
      request,
      FORWARD_MS,
    );
    const reply = await unlessHung(clock, () => ownerNow() !== owner, asking) ? await asking : null;
    if (reply === null && !isRepeatable(call)) {
      refuseCall("NO_OWNER", "the broker that owns the registry stopped responding; the deletion may have happened");
    }
    if (reply?.errorCode !== ErrorCode.NONE) return null;
    const { status, body, revision, subjects } = reply;
    return { status, body: Buffer.from(body).toString(), lasts: revision === "" ? undefined : { revision, subjects } };
  }

  #registryOf({ journal }: SchemaShard): Registry | Promise<Registry> {
    const { clock, memory } = this.options;
    if (journal === null) {
      return new Registry(new SchemaStore(null, memory.coordinators), this.#thread, clock, this.options);
    }
    if (!this.#registries.has(journal)) {
      const loading = this.#load(journal);
      this.#registries.set(journal, loading);
      loading.catch(() => this.#registries.delete(journal));
    }
    return this.#registries.get(journal)!;
  }

  async #load(journal: Journal): Promise<Registry> {
    const { disk, clock, dataFolder, memory } = this.options;
    const store = new SchemaStore(
      journal,
      memory.coordinators,
      skippedSchemaIds(await readGeneration(disk, dataFolder)),
    );
    await store.load();
    const releaseIfFailed = () => journal.failure && store.release();
    journal.changeListeners.add(releaseIfFailed);
    releaseIfFailed();
    return new Registry(store, this.#thread, clock, this.options);
  }
}

function requestOf(call: RegistryCall, { principal, clientHost }: Caller) {
  return { ...call, body: Buffer.from(call.body), user: principal.name, isBroker: principal.isBroker, clientHost };
}

function isSlow({ method, path }: RegistryCall): boolean {
  return method !== "GET" || (path.includes("?") && new URLSearchParams(path.slice(path.indexOf("?"))).has("format"));
}

/** Returns whether a call is safe to retry. Deleting the version `latest` twice would delete two versions. */
function isRepeatable({ method }: RegistryCall): boolean {
  return method !== "DELETE";
}
