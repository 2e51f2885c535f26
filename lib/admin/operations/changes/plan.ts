/**
 * The form of every operation that changes a cluster. A *planner* checks its parameters, changes nothing, and returns a
 * plan. A command and a page of the console only show that plan's effects, run it, and show its outcome.
 */

import { CommandFailure } from "../../../base/command_errors.ts";
import { exactJson } from "../../../base/int64.ts";

/** What an operation has done, in lines for people. */
export interface Outcome {
  /** The same for programs. */
  readonly result: unknown;
  readonly lines: readonly string[];
  readonly warnings?: readonly string[];
  /** Why the operation has not done everything. */
  readonly failures?: readonly string[];
}

/** @param fraction of the work that is done, if that is known */
export type Progress = (text: string, fraction?: number) => void;

export interface Plan<Params = never> {
  /** Each lasting effect that the parameters do not spell out. */
  readonly effects?: readonly string[];
  /** Set if a command must ask first. */
  readonly question?: string | undefined;
  /** The parameters with what moves replaced by its present value, such as the end of a log by an offset. */
  readonly pinned?: Params;
  /** What else must stay as it is, such as the ID of a topic. */
  readonly basis?: unknown;
  /** @throws {CommandFailure | KafkaError} if nothing was done */
  run(progress: Progress): Promise<Outcome>;
}

/** Throws `UsageError`, `CommandFailure` or `KafkaError` to refuse. */
export type Planner<Params> = (params: Params) => Plan<Params> | Promise<Plan<Params>>;

/** What a person is shown, and the state that it was made from. */
export interface Preview<Params> {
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

export async function previewOf<Params>(plan: Plan<Params>, params: Params): Promise<Preview<Params>> {
  const { effects = [], basis = null, pinned = params } = plan;
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(exactJson([effects, basis])));
  return { effects, params: pinned, state: new Uint8Array(digest).toHex() };
}

/** Plans again what a person has confirmed. @throws {StalePreview} if that would now do something else */
export async function confirmedPlan<Params>(
  planner: Planner<Params>,
  { params, state }: Omit<Preview<Params>, "effects">,
): Promise<Plan<Params>> {
  const plan = await planner(params);
  if ((await previewOf(plan, params)).state !== state) throw new StalePreview();
  return plan;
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
