/**
 * The form of every operation that changes a cluster. A *planner* checks its parameters, changes nothing, and returns a
 * plan. A command and a page of the console only show that plan's effects, run it, and show its outcome.
 */

import { CommandFailure } from "../../../base/command_errors.ts";
import { KafkaError } from "../../../base/errors.ts";
import { exactJson } from "../../../base/int64.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";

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
}

/** @param fraction of the work that is done, if that is known */
export type Progress = (text: string, fraction?: number) => void;

/** What a change destroys. A command asks the question first, unless one of its flags has given the answer. */
export interface Loss {
  readonly question: string;
  /** What goes. */
  readonly effects: readonly string[];
  /** Whether the effects have figures that follow the traffic. A confirmation then holds while the question does. */
  readonly isEstimate?: boolean;
}

export interface Plan<Params = never> {
  /** What the change applies to, such as `group billing`. */
  readonly subject: string;
  /** Null if no record, copy of records or access to the cluster goes, and nothing that the parameters do not name. */
  readonly loss: Loss | null;
  /** Each other lasting effect that the parameters do not spell out. */
  readonly effects?: readonly string[];
  /** Effects whose figures follow the traffic, so that a confirmation holds when they change. */
  readonly estimates?: readonly string[];
  /** The parameters with what moves replaced by its present value, such as the end of a log by an offset. */
  readonly pinned?: Params;
  /** What else must stay as it is, such as the ID of a topic. */
  readonly basis?: unknown;
  /** Call it through {@link carryOut}. @throws {CommandFailure | KafkaError} if nothing was done */
  run(progress: Progress): Promise<Outcome>;
}

/** Throws `UsageError`, `CommandFailure` or `KafkaError` to refuse. */
export type Planner<Params> = (params: Params) => Plan<Params> | Promise<Plan<Params>>;

/** What a person is shown, and the state that it was made from. */
export interface Preview<Params> {
  readonly subject: string;
  readonly effects: readonly string[];
  readonly params: Params;
  readonly state: string;
}

/** The cluster has changed since a preview was made. */
export class StalePreview extends CommandFailure {
  constructor() {
    super("nothing was changed, because the cluster is no longer as it was shown");
  }
}

/** Returns what several parts of one change destroy together. */
export function jointLoss(parts: readonly (Loss | null)[]): Loss | null {
  const losses = parts.filter((one) => one !== null);
  return losses.length === 0 ? null : {
    question: losses.map(({ question }) => question).join(" "),
    effects: losses.flatMap(({ effects }) => effects),
    isEstimate: losses.some(({ isEstimate }) => isEstimate),
  };
}

/** Returns all that a person should read before the plan runs. */
export function effectsOf({ loss, effects = [], estimates = [] }: Plan<unknown>): string[] {
  return [...loss?.effects ?? [], ...effects, ...estimates];
}

export async function previewOf<Params>(plan: Plan<Params>, params: Params): Promise<Preview<Params>> {
  const { subject, loss, effects = [], basis = null, pinned = params } = plan;
  const confirmed = exactJson([loss?.isEstimate ? loss.question : loss, effects, basis]);
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(confirmed));
  return { subject, effects: effectsOf(plan), params: pinned, state: new Uint8Array(digest).toHex() };
}

/** Plans again what a person has confirmed. @throws {StalePreview} if that would now do something else */
export async function confirmedPlan<Params>(
  planner: Planner<Params>,
  { params, state }: Pick<Preview<Params>, "params" | "state">,
): Promise<Plan<Params>> {
  const plan = await planner(params);
  if ((await previewOf(plan, params)).state !== state) throw new StalePreview();
  return plan;
}

/**
 * Runs a plan. A request whose answer is lost is sent again, and may then be refused because the first one has worked. So
 * after a lost answer, no failure proves that nothing was done.
 * @param client null for a change on the volume
 */
export async function carryOut(
  plan: Pick<Plan, "subject" | "run">,
  client: ClusterClient | null,
  progress: Progress,
): Promise<Outcome> {
  // A cluster that cannot be reached at all has certainly not been changed.
  await client?.nodeIds();
  const before = client?.connectionFailures;
  const outcome = await plan.run(progress).catch((error): Outcome => {
    const isExpected = error instanceof CommandFailure || error instanceof KafkaError;
    if (!isExpected || client?.connectionFailures === before) throw error;
    return { result: null, lines: [], failures: [error.message] };
  });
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
