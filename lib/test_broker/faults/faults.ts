/**
 * Does to clients' requests what the rules say.
 *
 * Every handler already knows how to refuse a request, whole or for single topics, without doing anything: that is how it
 * answers a client that lacks permissions. So an error is a denial, whose code is then replaced. In the same way, a single
 * partition is refused by giving it an index that does not exist.
 */

import type { Answerer } from "../../admin/http/endpoint.ts";
import { finishesWithin, systemClock } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { CloseConnection, type Reply, type RequestContext } from "../../network/server/handler.ts";
import { operationBits } from "../../security/authorization/acl.ts";
import type { AccessPolicy, Caller } from "../../security/authorization/authorizer.ts";
import {
  changedAt,
  changedReply,
  describeRequest,
  type Part,
  partitionField,
  type Place,
  type RequestSummary,
  type TopicNames,
} from "../messages.ts";
import { withError } from "./error_codes.ts";
import { type Fault, REGISTRY, type Rule, Rules } from "./rules.ts";

export interface FaultsOptions {
  readonly logger: Logger;
  /** Evicts the member that has sent a request, or else all members of the group. */
  evict(group: string, memberId: string | undefined): Promise<void>;
  /** Sees each request, with the faults that hit it. */
  observe(request: RequestSummary, hits: readonly Rule[]): void;
}

/** A request on its way to a handler. */
export interface Passing {
  readonly summary: RequestSummary;
  readonly request: Part;
  readonly context: RequestContext;
  /** Aborted when the connection closes. */
  readonly closing: AbortSignal;
  readonly topics: TopicNames;
  handle(request: Part): Reply<Part> | Promise<Reply<Part>>;
  /** Called if a fault hits it, which may end its connection from either side. */
  onFailure(): void;
}

const LOST = "the test has asked for a lost response";

export class Faults {
  readonly rules = new Rules();
  /** The faults of the requests that are being handled. */
  readonly #hits = new WeakMap<Caller, readonly Fault[]>();
  /** Each ends the delay of a response. */
  readonly #delays = new Set<() => void>();

  constructor(private readonly options: FaultsOptions) {}

  /** Ends all rules, and sends the responses that they delay. */
  end(): void {
    this.rules.end();
    for (const end of this.#delays) end();
  }

  async apply({ summary, request, context, closing, topics, handle, onFailure }: Passing): Promise<Reply<Part>> {
    const faults = await this.#faultsOf(summary);
    if (faults.length === 0) return await handle(request);
    this.#hits.set(context, faults);
    onFailure();
    for (const { evict } of faults) if (evict !== undefined) await this.options.evict(evict, summary.memberId);
    // A fetch has no effect to prevent, and its session must keep the partition.
    const hidden = summary.api === "Fetch" ? [] : faults.filter((one) => one.partition !== undefined && isRefusal(one));
    const hide = (message: Part, isHidden: boolean) =>
      hidden.reduce((changed, { topic, partition }) => {
        const place = { topic: topic!, partition: isHidden ? partition : ~partition! };
        return changedAt(changed, place, topics, (part) => ({ ...part, [partitionField(part)]: ~place.partition! }));
      }, message);
    return changedReply(await handle(hide(request, true)), async (response) => {
      await this.#delay(faults, closing);
      if (faults.some(({ loseResponse }) => loseResponse)) throw new CloseConnection(LOST);
      return response && faults.reduceRight((changed, fault) => failed(changed, fault, topics), hide(response, false));
    });
  }

  /** Returns what answers at the registry's port. */
  beforeRegistry(gateway: Answerer, broker: number): Answerer {
    return {
      close: () => gateway.close?.(),
      answer: async (request, clientHost) => {
        const faults = await this.#faultsOf({ api: REGISTRY, clientId: "", broker, groups: [], places: [] });
        const { status, applied, loseResponse } = faults[0] ?? {};
        const reply = status === undefined || applied ? await gateway.answer(request, clientHost) : null;
        await this.#delay(faults);
        if (status === undefined && !loseResponse) return reply!;
        if (reply !== null && !(reply instanceof Response)) reply.onSent?.();
        if (loseResponse) return new Response(new ReadableStream({ pull: (body) => body.error(new Error(LOST)) }));
        return Response.json({ error_code: status, message: "the test has asked for this error" }, { status });
      },
    };
  }

  /** Adds the denials of a request's faults to those of the ACLs. */
  readonly policyFor = (caller: Caller, acls: AccessPolicy): AccessPolicy => {
    const faults = this.#hits.get(caller)?.filter(({ partition }) => partition === undefined) ?? [];
    const { mode, table, audit } = acls;
    const version = () => acls.version + this.rules.version;
    return {
      mode,
      table,
      audit: faults.length > 0 ? { changed: audit.changed.bind(audit), denied() {}, deniedAgain() {} } : audit,
      get version() {
        return version();
      },
      granted(caller, type, name) {
        const fault = faults.find(({ topic }) => topic === undefined || (type === "topic" && topic === name));
        const granted = fault && isRefusal(fault) ? 0 : acls.granted(caller, type, name);
        // Some permissions on the cluster stand in for those on topics.
        const isBypass = type === "cluster" && faults.some(({ topic }) => topic !== undefined);
        return isBypass ? granted & ~operationBits("Create", "Delete") : granted;
      },
    };
  };

  async #delay(faults: readonly Fault[], closing?: AbortSignal): Promise<void> {
    const delayMs = Math.max(0, ...faults.map(({ delayMs = 0 }) => delayMs));
    if (delayMs === 0 || closing?.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const end = () => resolve();
    this.#delays.add(end);
    closing?.addEventListener("abort", end);
    await finishesWithin(systemClock, delayMs, promise);
    closing?.removeEventListener("abort", end);
    this.#delays.delete(end);
  }

  /** Waits while a request is held, and returns its faults. */
  async #faultsOf(request: RequestSummary): Promise<Fault[]> {
    const { rules, options: { logger, observe } } = this;
    const log = (rule: Rule) => logger.info("a rule has fired", { rule: `${rule}`, request: describeRequest(request) });
    rules.remember(request);
    for (const hold of rules.hitting(request, "holds")) {
      log(hold);
      await hold.released!.promise;
    }
    const hits = rules.hitting(request, "faults");
    hits.forEach(log);
    observe(request, hits);
    return hits.map(({ fault }) => fault);
  }
}

function isRefusal({ error, applied }: Fault): boolean {
  return error !== undefined && !applied;
}

/** Puts a fault's error into a response. */
function failed(response: Part, fault: Fault, topics: TopicNames): Part {
  const { api, topic, partition, error, applied } = fault;
  if (error === undefined) return response;
  const errorCode = ErrorCode[error as keyof typeof ErrorCode];
  const fail = (part: Part): Part => {
    // Some requests need no permission.
    const denied = applied || partition !== undefined ? part : withError(part, errorCode, "denied");
    const spoilt = denied === part ? withError(part, errorCode, "lowest") : denied;
    return "records" in spoilt ? { ...spoilt, records: new Uint8Array() } : spoilt;
  };
  if (topic === undefined) return fail(response);
  const place = { topic, partition };
  const changed = changedAt(response, place, topics, fail);
  return changed === response && api === "Fetch" && partition !== undefined
    ? withFetchError(response, place, errorCode, topics)
    : changed;
}

/** The response in a fetch session leaves out a partition in which nothing has happened. */
function withFetchError(response: Part, { topic, partition }: Place, errorCode: number, topics: TopicNames): Part {
  const offsets = { highWatermark: -1, lastStableOffset: -1, logStartOffset: -1 };
  const part = {
    partitionIndex: partition,
    errorCode,
    ...offsets,
    abortedTransactions: null,
    records: new Uint8Array(),
  };
  const added = { topic, topicId: topics.get(topic)?.topicId, partitions: [part] };
  return { ...response, responses: [...response.responses as Part[], added] };
}
