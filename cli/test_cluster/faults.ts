/**
 * Applies the rules of `addFault` to clients' requests.
 *
 * Every handler already knows how to refuse a request, whole or for single topics, without doing anything: that is how it
 * answers a client that lacks permissions. So an error is a denial, whose code is then replaced. The same checks of
 * permissions tell which topics a request is about. No API needs code of its own here.
 */

import { sleep, systemClock } from "../../lib/base/clock.ts";
import { ErrorCode } from "../../lib/base/errors.ts";
import type { Broker } from "../../lib/broker/handlers/shared/served_broker.ts";
import {
  type AnyHandler,
  CloseConnection,
  DeferredReply,
  deferReply,
  type Reply,
  ReplyWithRelease,
  type RequestContext,
} from "../../lib/network/server/handler.ts";
import { operationBits } from "../../lib/security/authorization/acl.ts";
import { Access, type AccessPolicy, type Caller } from "../../lib/security/authorization/authorizer.ts";
import type { Params } from "./calls.ts";
import { type Part, withError } from "./error_codes.ts";

export type Fault = Params<"addFault">;

/** A fault, and how many more requests it may hit. */
interface Rule extends Fault {
  left: number;
}

/** A request, the rules that may hit it, and those that have. Each topic in it is hit by the latest rule that fits. */
interface Attempt {
  readonly rules: readonly Rule[];
  readonly hits: Set<Rule>;
}

/** Those of brokers, also before they have logged in, and of the client that loads the fixtures. */
const OWN_CLIENT_IDS: readonly (string | null)[] = ["kaas", "kaas-admin"];

/** The APIs whose requests name topics, and need a permission on each. */
const TOPIC_APIS: readonly string[] = [
  "AddPartitionsToTxn",
  "AlterConfigs",
  "AlterShareGroupOffsets",
  "CreatePartitions",
  "CreateTopics",
  "DeleteRecords",
  "DeleteShareGroupOffsets",
  "DeleteTopics",
  "DescribeConfigs",
  "DescribeProducers",
  "DescribeShareGroupOffsets",
  "DescribeTopicPartitions",
  "Fetch",
  "IncrementalAlterConfigs",
  "ListOffsets",
  "Metadata",
  "OffsetCommit",
  "OffsetDelete",
  "OffsetFetch",
  "OffsetForLeaderEpoch",
  "Produce",
  "ShareAcknowledge",
  "ShareFetch",
  "TxnOffsetCommit",
];

export class Faults {
  #rules: Rule[] = [];
  /** Rises with each change of the rules, so that a fetch session checks its topics again. */
  #version = 0;
  #preparation: Promise<void> | null = null;
  readonly #apis = new Set<string>();
  readonly #attempts = new WeakMap<Caller, Attempt>();

  /** @throws {Error} if the rule could never have an effect */
  add(fault: Fault): void {
    const { api, topic, error, applied, delayMs, loseResponse } = fault;
    if (api !== undefined && !this.#apis.has(api)) {
      throw new Error(`unknown api ${api}, expected one of ${[...this.#apis].sort().join(", ")}`);
    }
    if (topic !== undefined && !/^[\w.-]+$/.test(topic)) {
      throw new Error(`the fault would never match, since ${JSON.stringify(topic)} is not the name of a topic`);
    }
    if (topic !== undefined && api !== undefined && !TOPIC_APIS.includes(api)) {
      throw new Error(
        `the fault would never match, since ${api} is not handled by topic: leave topic out, or use one of ${
          TOPIC_APIS.join(", ")
        }`,
      );
    }
    if (error === undefined && delayMs === 0 && !loseResponse) throw new Error("give error, delayMs or loseResponse");
    if (error !== undefined && api === undefined) throw new Error("an error needs an api, such as Produce");
    if (error !== undefined && loseResponse) throw new Error("a lost response has no error");
    if (applied && error === undefined) throw new Error("applied needs an error");
    // The latest rule comes first.
    this.#rules.unshift({ ...fault, left: fault.times ?? Infinity });
    this.#version++;
  }

  /** Removes all rules, or those for one API. */
  clear(api?: string): void {
    this.#rules = this.#rules.filter((rule) => api !== undefined && rule.api !== api);
    this.#version++;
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

  /** Returns the handlers to use in place of a broker's own. */
  wrap(handlers: readonly AnyHandler[], broker: Broker): AnyHandler[] {
    const { authorizer } = broker;
    authorizer.accessOf = (caller, api) => new Access(this.#policyFor(caller, authorizer), caller, api);
    return handlers.map((handler) => {
      if (handler.betweenBrokers) return handler;
      const api = handler.request.name.replace(/Request$/, "");
      this.#apis.add(api);
      const handle: AnyHandler["handle"] = (request, context) => {
        if (this.#preparation !== null && !OWN_CLIENT_IDS.includes(context.clientId)) {
          return this.#preparation.then(() => handle(request, context));
        }
        const rules = context.principal.isBroker
          ? []
          : this.#rules.filter((rule) =>
            rule.left > 0 && (rule.api ?? api) === api && (rule.broker ?? broker.nodeId) === broker.nodeId
          );
        if (rules.length === 0) return handler.handle(request, context);
        const attempt: Attempt = { rules, hits: new Set() };
        this.#attempts.set(context, attempt);
        // A rule for a topic has to wait until the handler asks about that topic.
        if (rules[0].topic === undefined) hit(attempt, undefined);
        // Until the handler has returned, the next request of the connection must wait.
        return Promise.resolve(handler.handle(request, context)).then((reply) =>
          deferReply(spoiled(reply, attempt, context, broker))
        );
      };
      return { ...handler, handle };
    });
  }

  #policyFor(caller: Caller, real: AccessPolicy): AccessPolicy {
    const attempt = this.#attempts.get(caller);
    const { mode, table, audit } = real;
    const version = () => real.version + this.#version;
    return {
      mode,
      table,
      audit: attempt ? { changed: audit.changed.bind(audit), denied() {}, deniedAgain() {} } : audit,
      get version() {
        return version();
      },
      granted(caller, type, name) {
        const rule = attempt && (type === "topic" && name !== null ? hit(attempt, name) : wholeHit(attempt));
        const isRefused = rule?.error !== undefined && !rule.applied;
        // Some permissions on the cluster stand in for those on topics.
        const isBypass = type === "cluster" && attempt?.rules.some(({ topic }) => topic !== undefined);
        const granted = isRefused ? 0 : real.granted(caller, type, name);
        return isBypass ? granted & ~operationBits("Create", "Delete") : granted;
      },
    };
  }
}

/** Returns the rule for a topic of a request, or without a topic for the whole request. A rule counts each request once. */
function hit({ rules, hits }: Attempt, topic: string | undefined): Rule | undefined {
  const rule = rules.find((one) => (one.topic ?? topic) === topic && (one.left > 0 || hits.has(one)));
  if (rule === undefined || hits.has(rule)) return rule;
  hits.add(rule);
  rule.left--;
  return rule;
}

function wholeHit({ hits }: Attempt): Rule | undefined {
  return hits.values().find(({ topic }) => topic === undefined);
}

/** Waits for a reply, and does to it what the rules say. */
async function spoiled(
  reply: Reply<Part>,
  attempt: Attempt,
  { signal }: RequestContext,
  { topics }: Broker,
): Promise<Reply<Part>> {
  while (reply instanceof DeferredReply) reply = await reply.reply;
  if (attempt.hits.size === 0) hit(attempt, undefined);
  const hits = attempt.rules.filter((rule) => attempt.hits.has(rule));
  const delayMs = Math.max(0, ...hits.map(({ delayMs }) => delayMs));
  if (delayMs > 0) await sleep(systemClock, delayMs, signal).catch(() => {});
  if (hits.some(({ loseResponse }) => loseResponse)) {
    if (reply instanceof ReplyWithRelease) reply.release();
    throw new CloseConnection("the test has asked for a lost response");
  }
  if (reply === null) return null;
  let response = reply instanceof ReplyWithRelease ? reply.response : reply;
  for (const { topic, error, applied } of hits.filter(({ error }) => error !== undefined)) {
    const errorCode = ErrorCode[error as keyof typeof ErrorCode];
    const isOfTopic = (part: Part) =>
      [part.name, part.topic, part.topicName, part.resourceName, topics.getById(`${part.topicId}`)?.name].includes(
        topic,
      );
    const isMeant = topic === undefined ? null : isOfTopic;
    const spoilt = withError(response, errorCode, isMeant, applied ? "lowest" : "denied");
    // Some requests need no permission.
    response = spoilt === response && isMeant === null ? withError(response, errorCode, null, "lowest") : spoilt;
  }
  return reply instanceof ReplyWithRelease ? new ReplyWithRelease(response, reply.release) : response;
}
