/**
 * The form of every operation that changes a cluster. A *planner* checks its parameters, changes nothing, and returns a
 * plan. A command and a page of the console only show that plan's effects, run it, and show its outcome.
 */

import { CommandFailure } from "../../../base/command_errors.ts";
import { KafkaError } from "../../../base/errors.ts";
import { exactJson } from "../../../base/int64.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { noLongerAsShown } from "../../../operations/differences.ts";
import { differences, type Fact } from "./basis.ts";

/** What an operation has done, in lines for people. */
export interface Outcome {
  /** The same for programs. */
  readonly result: unknown;
  readonly lines: readonly string[];
  readonly warnings?: readonly string[];
  /** Why the operation has not done everything. */
  readonly failures?: readonly string[];
  /** Whether it may have done more than it says. */
  readonly isInDoubt?: boolean;
  /** Whether the lines are meant to be filed. */
  readonly isReceipt?: boolean;
}

/** @param fraction of the work that is done, if that is known */
export type Progress = (text: string, fraction?: number) => void;

/** What a change destroys. A command asks the question first, unless one of its flags has given the answer. */
export interface Loss {
  readonly question: string;
  /** What goes. */
  readonly effects: readonly string[];
  /** The part of that whose figures follow the traffic. */
  readonly estimate?: Estimate | undefined;
}

/** Figures that change while a person reads them. A confirmation holds unless `count` grows much. */
export interface Estimate {
  readonly lines: readonly string[];
  /** How many records or copies go. */
  readonly count: number;
  /** Whether the brokers refuse the change after any further record, so that the count cannot grow at all. */
  readonly isCeiling?: boolean;
}

export interface Plan<Params = never> {
  /** What the change applies to, such as `group billing`. */
  readonly subject: string;
  /** Which part of that, where the parameters have left it open. */
  readonly scope?: readonly string[];
  /** Null if no record, copy of records or access to the cluster goes, and nothing that the parameters do not name. */
  readonly loss: Loss | null;
  /** Each other lasting effect that the parameters do not spell out. */
  readonly effects?: readonly string[];
  /** For a change that needs no question. */
  readonly estimate?: Estimate | undefined;
  /** The parameters with what moves replaced by its present value, such as the end of a log by an offset. */
  readonly pinned?: Params;
  /**
   * What must stay as it is between a preview and its confirmation. Where the planner has read a fact, this returns that
   * reading. It looks up only the others, so that a change without a preview asks for nothing more. It also throws
   * the refusals that can be foreseen, where the planner has left them to the brokers.
   */
  basis(): readonly Fact[] | Promise<readonly Fact[]>;
  /** Call it through {@link carryOut}. @throws {CommandFailure | KafkaError} if nothing was done */
  run(progress: Progress): Promise<Outcome>;
}

/** Throws `UsageError`, `CommandFailure` or `KafkaError` to refuse. */
export type Planner<Params> = (params: Params) => Plan<Params> | Promise<Plan<Params>>;

/** What a confirmation agrees to. */
export interface PlanState {
  readonly basis: readonly Fact[];
  /** Of all that was shown, except estimates. */
  readonly digest: string;
  /** Null if the plan has none. */
  readonly estimate: number | null;
}

/** What a person is shown, and the state that it was made from. */
export interface Preview<Params> {
  readonly subject: string;
  readonly effects: readonly string[];
  readonly params: Params;
  readonly state: PlanState;
}

/** An estimate may grow to this multiple of what was shown. */
const MAX_GROWTH = 1.5;
const ESTIMATED = "These figures are estimates. If they grow by more than half before you confirm, nothing is changed.";
const CEILING = "If a producer writes to the topic from now on, nothing is changed.";

/** Returns what several parts of one change destroy together. */
export function jointLoss(parts: readonly (Loss | null)[]): Loss | null {
  const losses = parts.filter((one) => one !== null);
  return losses.length === 0 ? null : {
    question: losses.map(({ question }) => question).join(" "),
    effects: losses.flatMap(({ effects }) => effects),
    estimate: jointEstimate(losses.map(({ estimate }) => estimate)),
  };
}

function jointEstimate(parts: readonly (Estimate | undefined)[]): Estimate | undefined {
  const all = parts.filter((one) => one !== undefined);
  if (all.length === 0) return undefined;
  return {
    lines: all.flatMap(({ lines }) => lines),
    count: all.reduce((sum, { count }) => sum + count, 0),
    isCeiling: all.every(({ isCeiling }) => isCeiling),
  };
}

export async function previewOf<Params>(plan: Plan<Params>, params: Params): Promise<Preview<Params>> {
  const { subject, scope = [], loss, effects = [], pinned = params } = plan;
  const estimate = jointEstimate([loss?.estimate, plan.estimate]);
  const rule = estimate === undefined ? [] : [estimate.isCeiling ? CEILING : ESTIMATED];
  const certain = exactJson([scope, loss?.question ?? null, loss?.effects ?? [], effects]);
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(certain))).toHex();
  return {
    subject,
    effects: [...scope, ...estimate?.lines ?? [], ...loss?.effects ?? [], ...effects, ...rule],
    params: pinned,
    state: { basis: await plan.basis(), digest, estimate: estimate?.count ?? null },
  };
}

/** Says what a person who has read the first state must be told about the second. */
export function changesBetween(shown: PlanState, present: PlanState): string[] {
  const facts = differences(shown.basis, present.basis);
  if (facts.length > 0) return shortList(facts, 5);
  if ((present.estimate ?? 0) > MAX_GROWTH * (shown.estimate ?? 0)) {
    return [`the estimate of what goes has grown from ${shown.estimate ?? 0} to ${present.estimate}`];
  }
  return shown.digest === present.digest ? [] : ["the change would have other effects now"];
}

/** Plans again what a person has confirmed. @throws {CommandFailure} if that would now do something else */
export async function confirmedPlan<Params>(
  planner: Planner<Params>,
  { params, state }: Pick<Preview<Params>, "params" | "state">,
): Promise<Plan<Params>> {
  const plan = await planner(params);
  const changes = changesBetween(state, (await previewOf(plan, params)).state);
  if (changes.length > 0) throw new CommandFailure(noLongerAsShown(changes));
  return plan;
}

/**
 * Runs a plan. One of Kafka's requests whose answer is lost either fails, or is sent again and may be refused because the
 * first one has worked. So after such a loss, no failure proves that nothing was done.
 * @param client null for a change on the volume
 */
export async function carryOut(
  plan: Pick<Plan, "subject" | "loss" | "run">,
  client: ClusterClient | null,
  progress: Progress,
): Promise<Outcome> {
  // A cluster that cannot be reached at all has certainly not been changed.
  await client?.nodeIds();
  const before = client?.connectionFailures;
  if (client) client.hasPromisedNoLoss = plan.loss === null;
  const outcome = await plan.run(progress).finally(() => client && (client.hasPromisedNoLoss = false)).catch(
    (error): Outcome => {
      const isExpected = error instanceof CommandFailure || error instanceof KafkaError;
      if (!isExpected || client?.connectionFailures === before) throw error;
      return { result: null, lines: [], failures: [error.message] };
    },
  );
  if (!outcome.failures?.length || client?.connectionFailures === before) return outcome;
  const doubt = `an answer was lost, so the change of ${plan.subject} may have been made: check before you repeat it`;
  return { ...outcome, failures: [doubt, ...outcome.failures], isInDoubt: true };
}

/** Names the first few of many things. */
export function shortList(names: readonly string[], most = 10): string[] {
  return names.length <= most ? [...names] : [...names.slice(0, most - 1), `and ${names.length - most + 1} more`];
}

/** Tries each item in turn, also after a failure. */
export async function forEachItem<Item, Done>(
  items: readonly Item[],
  run: (item: Item) => Promise<Done>,
): Promise<{ done: Done[]; failures: string[] }> {
  const done: Done[] = [];
  const failures: string[] = [];
  for (const item of items) await run(item).then((one) => done.push(one), (error) => failures.push(error.message));
  return { done, failures };
}
