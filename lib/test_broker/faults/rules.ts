/** The rules of `addFault` and `hold`: which requests each of them hits, and whether it ever has. */

import type { Params } from "../calls.ts";
import { describeRequest, GROUP_FIELDS, type RequestSummary, TOPIC_APIS } from "../messages.ts";

export type Fault = Params<"addFault">;

/** Stands for the API of a request to the schema registry's port. */
export const REGISTRY = "Registry";

const PARTITION_APIS = ["DeleteRecords", "Fetch", "ListOffsets", "OffsetCommit", "Produce", "TxnOffsetCommit"];
const REMEMBERED_PER_API = 6;

export class Rule {
  /** How many requests have fitted, and how many of those it has hit. */
  fitted = 0;
  fired = 0;
  /** For a hold: what its requests wait for. */
  readonly released?: PromiseWithResolvers<void>;

  constructor(readonly fault: Fault, readonly holdId?: number) {
    if (holdId !== undefined) this.released = Promise.withResolvers();
  }

  /** Counts a request that fits, and returns whether it is one of those to hit. */
  isDueFor(request: RequestSummary): boolean {
    const { nth, times = nth === undefined && this.holdId === undefined ? Infinity : 1 } = this.fault;
    return this.#fits(request) && ++this.fitted >= (nth ?? 1) && this.fired < times;
  }

  #fits({ api, clientId, broker, groups, places }: RequestSummary): boolean {
    const { fault } = this;
    const { topic, partition, group, error, evict } = fault;
    if ((fault.api ?? api) !== api || (fault.clientId ?? clientId) !== clientId) return false;
    if ((fault.broker ?? broker) !== broker || (group !== undefined && !groups.includes(group))) return false;
    if (api === REGISTRY && (error ?? evict) !== undefined) return false;
    if (topic === undefined) return true;
    if (partition === undefined) return places?.some((place) => place.topic === topic) ?? true;
    return PARTITION_APIS.includes(api) && !!places?.some((one) => one.topic === topic && one.partition === partition);
  }

  /** Whether this rule is about everything that another is about. */
  covers({ fault: other }: Rule): boolean {
    const { topic = other.topic, partition = other.partition } = this.fault;
    return topic === other.topic && partition === other.partition;
  }

  toString(): string {
    return `${this.holdId === undefined ? "the fault" : "the hold"} ${JSON.stringify(this.fault)}`;
  }
}

export class Rules {
  /** Rises with each change, so that a fetch session checks its topics again. */
  version = 0;
  /** The latest comes first. */
  #active: Rule[] = [];
  /** Also those that have ended. */
  #unchecked: Rule[] = [];
  #lastHoldId = 0;
  /** The fields of each API's request. */
  readonly #apis = new Map<string, readonly { readonly name: string }[]>([[REGISTRY, []]]);
  /** By API: the latest requests, to show why a rule has not fired. */
  readonly #latest = new Map<string, RequestSummary[]>();

  learnApi(api: string, fields: readonly { readonly name: string }[]): void {
    this.#apis.set(api, fields);
  }

  /** @param mustFire whether {@link check} demands that. @throws {Error} if the rule could never have an effect */
  addFault(fault: Fault, { mustFire = true } = {}): Rule {
    const { api, error, applied, delayMs, loseResponse, evict, status } = fault;
    this.#checkSelectors(fault);
    if ((error ?? evict ?? status) === undefined && !delayMs && !loseResponse) {
      throw new Error(
        api === REGISTRY ? "give status, delayMs or loseResponse" : "give error, delayMs, loseResponse or evict",
      );
    }
    if (error !== undefined && api === undefined) throw new Error("an error needs an api, such as Produce");
    if (api === REGISTRY && (error ?? evict) !== undefined) {
      throw new Error("the registry fails with an HTTP status: give status, such as 503");
    }
    if (api !== REGISTRY && status !== undefined) throw new Error(`a status needs the api ${REGISTRY}`);
    if ((error ?? status) !== undefined && loseResponse) throw new Error("a lost response has no error");
    if (applied && (error ?? status) === undefined) throw new Error("applied needs an error");
    return this.#add(new Rule(fault), mustFire);
  }

  /** @throws {Error} if the hold could never stop a request */
  addHold(selectors: Params<"hold">): Rule {
    this.#checkSelectors(selectors);
    return this.#add(new Rule(selectors, ++this.#lastHoldId), true);
  }

  /** Returns one hold, or all. @throws {Error} if there is none */
  holds(id: number | undefined): Rule[] {
    const holds = this.#active.filter(({ holdId }) => holdId !== undefined && holdId === (id ?? holdId));
    if (holds.length === 0) throw new Error(id === undefined ? "there is no hold" : `there is no hold ${id}`);
    return holds;
  }

  /** Ends rules, and lets the requests go on that they hold. */
  end(isMeant: (rule: Rule) => boolean = () => true): void {
    for (const rule of this.#active.filter(isMeant)) rule.released?.resolve();
    this.#active = this.#active.filter((rule) => !isMeant(rule));
    this.version++;
  }

  /** Returns the holds or the faults that hit a request, the latest first. Each partition has one at most. */
  hitting(request: RequestSummary, kind: "holds" | "faults"): Rule[] {
    const hits: Rule[] = [];
    for (const rule of this.#active) {
      if ((rule.holdId === undefined) !== (kind === "faults")) continue;
      if (!rule.isDueFor(request) || hits.some((later) => later.covers(rule))) continue;
      rule.fired++;
      hits.push(rule);
    }
    return hits;
  }

  remember(request: RequestSummary): void {
    if (this.#unchecked.length === 0) return;
    const latest = this.#latest.get(request.api) ?? [];
    this.#latest.set(request.api, [...latest.slice(1 - REMEMBERED_PER_API), request]);
  }

  whyUnfired(rule: Rule): string {
    const { api, nth } = rule.fault;
    if (rule.fitted >= (nth ?? 1)) return `${rule} never fired, since later rules took its requests`;
    if (rule.fitted > 0) return `${rule} never fired, since only ${rule.fitted} of ${nth} requests came`;
    if (api === undefined) return `${rule} never fired`;
    const others = new Set(this.#latest.get(api)?.map(describeRequest));
    if (others.size === 0) return `${rule} never fired, since no ${api} request came`;
    return `${rule} never fired. The latest requests were: ${[...others].join("; ")}`;
  }

  /** Returns what there is to say about the rules that have not fired, or null. Each rule is checked once. */
  check(): Error | null {
    const lines = this.#unchecked.filter(({ fired }) => fired === 0).map((rule) => this.whyUnfired(rule));
    this.#unchecked = [];
    this.#latest.clear();
    return lines.length === 0 ? null : new Error(lines.join("\n"));
  }

  #add(rule: Rule, mustFire: boolean): Rule {
    this.#active.unshift(rule);
    if (mustFire) this.#unchecked.push(rule);
    this.version++;
    return rule;
  }

  #checkSelectors({ api, topic, partition, group }: Params<"hold">): void {
    const never = (why: string) => new Error(`the fault would never match, since ${why}`);
    if (topic !== undefined && !/^[\w.-]+$/.test(topic)) {
      throw never(`${JSON.stringify(topic)} is not the name of a topic`);
    }
    if (partition !== undefined && topic === undefined) throw new Error("a partition needs a topic");
    if (api === undefined) return;
    const fields = this.#apis.get(api);
    if (fields === undefined) {
      throw new Error(`unknown api ${api}, expected one of ${[...this.#apis.keys()].sort().join(", ")}`);
    }
    for (
      const [name, value, apis] of [["topic", topic, TOPIC_APIS], ["partition", partition, PARTITION_APIS]] as const
    ) {
      if (value === undefined || apis.includes(api)) continue;
      throw never(`${api} is not handled by ${name}: leave ${name} out, or use one of ${apis.join(", ")}`);
    }
    if (group !== undefined && !fields.some(({ name }) => GROUP_FIELDS.includes(name))) {
      throw never(`${api} names no group: leave group out, or give clientId`);
    }
  }
}
