/** `eachFailure`: notes the steps of a test's first run, and then has one failure to try for each further run. */

import type { Params } from "../calls.ts";
import { describeRequest, type RequestSummary } from "../messages.ts";
import type { Fault, Rule, Rules } from "./rules.ts";

type Language = Params<"endSearch">["language"];

/**
 * The refusal of each kind of step. Clients would repeat a write after a retriable error without the service noticing.
 * For the others, a lasting error would only leave offsets uncommitted, and an eviction shows more.
 */
const REFUSALS: Readonly<Record<string, string>> = {
  Produce: "UNKNOWN_SERVER_ERROR",
  OffsetCommit: "COORDINATOR_LOAD_IN_PROGRESS",
  TxnOffsetCommit: "COORDINATOR_LOAD_IN_PROGRESS",
  EndTxn: "COORDINATOR_LOAD_IN_PROGRESS",
  ShareAcknowledge: "NOT_LEADER_OR_FOLLOWER",
};
/** The other requests that help to understand a failure. */
const TELLING = ["AddOffsetsToTxn", "InitProducerId", "JoinGroup", "LeaveGroup", "OffsetFetch", "SyncGroup"];
const SHOWN_BEFORE = 20;
const SHOWN_AFTER = 10;

interface GroupProgress {
  /** Returns the groups that have records to commit. */
  atWork(): readonly string[];
  /** Lets a refused commit count as done, unless the client reacts. */
  excuse(commit: RequestSummary): void;
}

export class FailureSearch {
  readonly #failures: Fault[] = [];
  /** How often each step has come in the first run. */
  readonly #counts = new Map<string, number>();
  #tried = 0;
  #hasFired = false;
  /** Null in the first run, and between runs. */
  #rule: Rule | null = null;
  #isFirstRun = true;
  #requests: string[] = [];
  #linesAfter = 0;

  constructor(private readonly rules: Rules, private readonly groups: GroupProgress) {}

  observe(request: RequestSummary, hits: readonly Rule[]): void {
    const isStep = Object.hasOwn(REFUSALS, request.api);
    if (isStep && this.#isFirstRun) this.#note(request);
    if (!isStep && !TELLING.includes(request.api)) return;
    const isHit = this.#rule !== null && hits.includes(this.#rule);
    this.#hasFired ||= isHit;
    if (isHit && request.api === "OffsetCommit" && this.#rule!.fault.error) this.groups.excuse(request);
    if (this.#rule?.fired && !isHit && ++this.#linesAfter > SHOWN_AFTER) return;
    if (!this.#rule?.fired && this.#requests.length === SHOWN_BEFORE) this.#requests.shift();
    this.#requests.push(`${isHit ? ">" : " "} ${describeRequest(request)}`);
  }

  /** Returns whether there is a further failure to try. @throws {Error} if the search can show nothing */
  endRun(): boolean {
    const unfired = this.rules.check();
    // A failure may keep the body from getting as far as its own rules.
    if (unfired !== null && this.#isFirstRun) throw unfired;
    this.#isFirstRun = false;
    this.rules.end((rule) => rule === this.#rule);
    if (this.#tried < this.#failures.length) return true;
    if (this.#hasFired) return false;
    throw new Error(
      this.#tried === 0
        ? "eachFailure has nothing to try, since no client wrote or committed while the body ran"
        : "eachFailure could try nothing, since the body did not repeat any step of its first run",
    );
  }

  /** Puts the next failure in place. */
  beginRun(): Fault {
    this.#requests = [];
    this.#linesAfter = 0;
    // A client can batch differently from run to run, so that a step does not come again.
    this.#rule = this.rules.addFault(this.#failures[this.#tried++], { mustFire: false });
    return this.#rule.fault;
  }

  /** Ends the search, and says how the present run differed. */
  report(language: Language): string {
    const rule = this.#rule;
    this.rules.end((one) => one === rule);
    const requests = this.#requests.map((line) => `  ${line}`);
    if (rule === null) return ["The test fails even without a failure. Its last requests:", ...requests].join("\n");
    const run = `failure ${this.#tried} of ${this.#failures.length}`;
    if (rule.fired === 0) {
      const text =
        `The test fails before ${run} has happened. Does each run reset the service's state? Its last requests:`;
      return [text, ...requests].join("\n");
    }
    return [
      `The test fails with ${run}. To repeat that, begin the test with:`,
      `    ${asCode(rule.fault, language)}`,
      "The requests around the failure, which is marked:",
      ...requests,
    ].join("\n");
  }

  /** Client IDs are left out, since many clients number theirs. */
  #note({ api, groups: [group], places }: RequestSummary): void {
    const topics = api === "Produce" ? new Set(places!.map(({ topic }) => topic)) : [undefined];
    for (const topic of topics) {
      const key = JSON.stringify([api, topic, group]);
      const nth = (this.#counts.get(key) ?? 0) + 1;
      this.#counts.set(key, nth);
      const step = { api, ...topic && { topic }, ...group && { group }, nth };
      const evictions = (group ? [group] : this.groups.atWork()).map((evict) => ({ ...step, evict }));
      this.#failures.push({ ...step, error: REFUSALS[api] }, { ...step, loseResponse: true }, ...evictions);
    }
  }
}

function asCode(fault: Fault, language: Language): string {
  const list = (item: (name: string, value: string) => string) =>
    Object.entries(fault).map(([name, value]) => item(name, JSON.stringify(value))).join(", ");
  switch (language) {
    case "javascript":
      return `await kaas.addFault({ ${list((name, value) => `${name}: ${value}`)} });`;
    case "java":
      return `kaas.addFault(Map.of(${list((name, value) => `"${name}", ${value}`)}));`;
    case "go": {
      const field = (name: string) => name === "api" ? "API" : name[0].toUpperCase() + name.slice(1);
      return `kaas.AddFault(kaastest.Fault{${list((name, value) => `${field(name)}: ${value}`)}})`;
    }
    case "python": {
      const keyword = (name: string) => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
      return `kaas.add_fault(${list((name, value) => `${keyword(name)}=${value === "true" ? "True" : value}`)})`;
    }
  }
}
