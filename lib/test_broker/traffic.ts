/** The way of each client's request: it is noted, meets the rules, and reaches the broker's own handler. */

import type { Answerer } from "../admin/http/endpoint.ts";
import type { Broker } from "../broker/handlers/shared/served_broker.ts";
import { apiName } from "../network/server/dispatcher.ts";
import type { AnyHandler, ConnectionState, Reply, RequestContext } from "../network/server/handler.ts";
import type { SchemaRanges } from "./brokers/succession.ts";
import type { Hooks } from "./brokers/test_broker.ts";
import type { Groups } from "./clients/groups.ts";
import type { Progress } from "./clients/progress.ts";
import type { FetchRequest, Readers } from "./clients/readers.ts";
import type { Survivors } from "./clients/survivors.ts";
import type { Faults } from "./faults/faults.ts";
import { groupsIn, type Part, type Place, placesIn, TOPIC_APIS } from "./messages.ts";

export interface TrafficOptions {
  readonly faults: Faults;
  readonly groups: Groups;
  progress(): Progress;
  readonly readers: Readers;
  readonly survivors: Survivors;
  readonly schemaRanges: SchemaRanges;
}

/** Until it has logged in, a broker is known only by its client ID. */
const BROKERS_CLIENT_ID = "kaas";
const LOGIN_APIS: readonly string[] = ["ApiVersions", "SaslHandshake", "SaslAuthenticate"];
const AWAY_FETCH_MS = 10;

export class Traffic implements Hooks {
  readonly policyFor: Hooks["policyFor"];
  #preparation: Promise<void> | null = null;
  /** The topics of each share session, which only its first request names. */
  readonly #shared = new WeakMap<ConnectionState, Set<string>>();

  constructor(private readonly options: TrafficOptions) {
    this.policyFor = options.faults.policyFor;
  }

  /** Holds the requests of clients until `prepare` is done. They could otherwise create its topics, or miss its records. */
  async holdingClients(prepare: () => Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#preparation = promise;
    await prepare().finally(() => {
      this.#preparation = null;
      resolve();
    });
  }

  wrap(handlers: readonly AnyHandler[], broker: Broker): AnyHandler[] {
    return handlers.map((handler) => {
      if (handler.betweenBrokers) return handler;
      const api = apiName(handler.request);
      this.options.faults.rules.learnApi(api, handler.request.members);
      const handle: AnyHandler["handle"] = (request, context) =>
        context.principal.isBroker || (context.clientId === BROKERS_CLIENT_ID && LOGIN_APIS.includes(api))
          ? handler.handle(request, context)
          : this.#pass(api, handler, broker, request, context);
      return { ...handler, handle };
    });
  }

  beforeRegistry(gateway: Answerer, nodeId: number): Answerer {
    const { close, answer } = this.options.faults.beforeRegistry(gateway, nodeId);
    return {
      close,
      answer: async (request, clientHost) => {
        await this.#preparation;
        this.options.schemaRanges.heard(request.method, request.url);
        return await answer(request, clientHost);
      },
    };
  }

  async #pass(
    api: string,
    handler: AnyHandler,
    broker: Broker,
    given: Part,
    own: RequestContext,
  ): Promise<Reply<Part>> {
    const { faults, groups, readers, survivors, schemaRanges } = this.options;
    const { topics, nodeId } = broker;
    if (this.#preparation !== null) await this.#preparation;
    const memberId = given.memberId as string | undefined;
    this.#noteMember(api, given, own);
    if (given.transactionalId) this.options.progress().heardProducer(`${given.transactionalId}`, own.signal);
    if (api === "CallRegistry") schemaRanges.heard(`${given.method}`, `${given.path}`);
    const { request, context, places } = api === "Fetch"
      ? readers.fetching(this.#noteFetch(given as FetchRequest, own), own, topics)
      : { request: given, context: own, places: this.#placesOf(api, given, own, broker) };
    const summary = { api, clientId: own.clientId ?? "", broker: nodeId, groups: groupsIn(request), memberId, places };
    return await faults.apply({
      summary,
      request,
      context,
      closing: own.signal,
      topics,
      async handle(request) {
        const reply = await handler.handle(survivors.rewound(request, summary, own.connectionState, topics), context);
        return survivors.adjusted(reply, summary, request);
      },
      onFailure: () => groups.cutOff(own.signal),
    });
  }

  #noteMember(api: string, request: Part, { clientId, signal }: RequestContext): void {
    const { groups, readers } = this.options;
    const { groupId, memberId, memberEpoch } = request as { groupId: string; memberId?: string; memberEpoch?: number };
    const isHeartbeat = api.endsWith("GroupHeartbeat");
    if (api === "SyncGroup" || (isHeartbeat && memberEpoch === 0)) readers.joined(clientId ?? "");
    if (api === "LeaveGroup" || (isHeartbeat && memberEpoch! < 0)) {
      groups.leaving(
        groupId,
        memberId ? [memberId] : (request.members as Part[] ?? []).map((one) => `${one.memberId}`),
      );
    } else if (memberId) groups.heard(memberId, clientId ?? "", signal);
  }

  /**
   * Returns the fetch to handle. librdkafka looks for its coordinator on the connection of its fetches. If the answer waits
   * behind one for longer than the backoff of a commit's retry, that retry makes it begin again, often until its session ends.
   */
  #noteFetch(request: FetchRequest, { clientId }: RequestContext): FetchRequest {
    const isAway = this.options.groups.heardFetch(clientId ?? "");
    return isAway ? { ...request, maxWaitMs: Math.min(request.maxWaitMs, AWAY_FETCH_MS) } : request;
  }

  #placesOf(api: string, request: Part, { connectionState }: RequestContext, { topics }: Broker): Place[] | null {
    const named = TOPIC_APIS.includes(api) ? placesIn(request, topics) : [];
    if (api !== "ShareFetch") return named;
    const all = this.#shared.get(connectionState) ?? new Set();
    this.#shared.set(connectionState, all);
    for (const { topic } of named!) all.add(topic);
    return Array.from(all, (topic) => ({ topic }));
  }
}
