/** The two steps of a change in the console: its preview, and the confirmation of that preview. */

import * as z from "zod";
import { list, text } from "../../../operations/declaration.ts";
import { carryOut, changesBetween, confirmedPlan, type Plan, previewOf } from "../../operations/changes/plan.ts";
import type { Outcome, Preview } from "../api.ts";
import type { ConsoleUser } from "./console_user.ts";
import type { Change } from "./operations/operation.ts";

interface ChangeRequest {
  readonly operation: Change<never>;
  readonly params: never;
  /** That of the preview that the person has seen, if any. */
  readonly state: unknown;
  readonly consoleUser: ConsoleUser;
}

const shownState = z.object({
  basis: list(z.object({ name: z.string(), value: z.string().nullable(), isIdentity: z.literal(true).optional() })),
  digest: text,
  estimate: z.number().nullable(),
}).optional();

export function preview({ operation, params, state: given, consoleUser }: ChangeRequest): Promise<Preview> {
  const shown = shownState.parse(given);
  return consoleUser.use(async (client) => {
    const made = await previewOf<object>(await operation.plan(params, client, consoleUser) as Plan<object>, params);
    return { ...made, id: crypto.randomUUID(), changes: shown ? changesBetween(shown, made.state) : [] };
  });
}

/** The gateway has made sure that this confirmation has not run before. */
export function confirm({ operation, params, state: given, consoleUser }: ChangeRequest): Promise<Outcome> {
  const state = shownState.parse(given);
  return consoleUser.use(async (client) => {
    const planner = (input: unknown) => operation.plan(input as never, client, consoleUser);
    const plan = await (state ? confirmedPlan<unknown>(planner, { params, state }) : planner(params));
    const { lines, warnings = [], failures = [], isInDoubt, isReceipt } = await carryOut(plan, client, () => {});
    return { ...failures.length > 0 && { error: failures.join("; ") }, lines, warnings, isInDoubt, isReceipt };
  });
}
