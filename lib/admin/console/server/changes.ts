/** The two steps of a change in the console: its preview, and the confirmation of that preview. */

import * as z from "zod";
import { CommandFailure } from "../../../base/command_errors.ts";
import {
  carryOut,
  changesBetween,
  confirmedPlan,
  doubtAbout,
  type Plan,
  previewOf,
  StalePreview,
} from "../../operations/changes/plan.ts";
import type { Outcome, Preview } from "../api.ts";
import type { ConsoleUser } from "./console_user.ts";
import { type Change, list, text } from "./operations/operation.ts";

interface ChangeRequest {
  readonly operation: Change<never>;
  readonly params: never;
  /** That of the preview that the person has seen, if any. */
  readonly state: unknown;
  readonly consoleUser: ConsoleUser;
}

const shownState = z.object({
  id: text,
  subject: z.string(),
  basis: list(z.object({ name: z.string(), value: z.string().nullable(), isIdentity: z.literal(true).optional() })),
  digest: text,
  estimate: z.number().nullable(),
}).optional();

export function preview({ operation, params, state: given, consoleUser }: ChangeRequest): Promise<Preview> {
  const shown = shownState.parse(given);
  return consoleUser.use(async (client) => {
    const { state, ...others } = await previewOf(await operation.plan(params, client, consoleUser), params);
    return {
      ...others,
      params: others.params as object,
      state: { ...state, id: consoleUser.confirmations.newId(), subject: others.subject },
      changes: shown ? changesBetween(shown, state) : [],
    };
  });
}

export function confirm({ operation, params, state: given, consoleUser }: ChangeRequest): Promise<Outcome> {
  const state = shownState.parse(given);
  const run = (mayRepeat: boolean) =>
    consoleUser.use(async (client): Promise<Outcome> => {
      const planner = (input: unknown) => operation.plan(input as never, client, consoleUser);
      let plan: Plan<unknown>;
      try {
        plan = await (state ? confirmedPlan(planner, { params, state }) : planner(params));
      } catch (error) {
        if (!mayRepeat || !(error instanceof CommandFailure)) throw error;
        // What has changed may be the work of this very confirmation.
        const reason = error instanceof StalePreview ? error.changes.join("; ") : error.message;
        return { error: `${doubtAbout(state!.subject)}; ${reason}`, lines: [], warnings: [], isInDoubt: true };
      }
      const { lines, warnings = [], failures = [], isInDoubt, isReceipt } = await carryOut(plan, client, () => {});
      return { ...failures.length > 0 && { error: failures.join("; ") }, lines, warnings, isInDoubt, isReceipt };
    });
  return state ? consoleUser.confirmations.once(state.id, run) : run(false);
}
