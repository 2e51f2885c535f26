/** The two steps of a change in the console: its preview, and the confirmation of that preview. */

import * as z from "zod";
import { list, text } from "../../../operations/declaration.ts";
import { differences, type Fact } from "../../operations/changes/basis.ts";
import { type Receipt, receiptName } from "../../operations/changes/erasure_receipt.ts";
import {
  carryOut,
  changesBetween,
  confirmedPlan,
  type Plan,
  previewOf,
  shortList,
} from "../../operations/changes/plan.ts";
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
});
const shownBefore = z.union([shownState, shownState.pick({ basis: true })]).default({ basis: [] });

export function preview({ operation, params, state: given, consoleUser }: ChangeRequest): Promise<Preview> {
  const shown = shownBefore.parse(given);
  return consoleUser.use(async (client) => {
    const made = await previewOf<object>(await operation.plan(params, client, consoleUser) as Plan<object>, params);
    const changes = "digest" in shown ? changesBetween(shown, made.state) : changedFacts(shown.basis, made.state.basis);
    return { ...made, id: crypto.randomUUID(), changes };
  });
}

/** Other parameters have other effects, and touch other facts. Only a fact that both have can tell of a change. */
function changedFacts(shown: readonly Fact[], present: readonly Fact[]): string[] {
  const [before, now] = [shown, present].map((facts) => new Set(facts.map(({ name }) => name)));
  const isShared = ({ name }: Fact): boolean => before.has(name) && now.has(name);
  return shortList(differences(shown.filter(isShared), present.filter(isShared)), 5);
}

/** The gateway has made sure that this confirmation has not run before. */
export function confirm({ operation, params, state: given, consoleUser }: ChangeRequest): Promise<Outcome> {
  const state = shownState.optional().parse(given);
  return consoleUser.use(async (client) => {
    const planner = (input: unknown) => operation.plan(input as never, client, consoleUser);
    const plan = await (state ? confirmedPlan<unknown>(planner, { params, state }) : planner(params));
    const { result, lines, warnings = [], failures = [], isInDoubt, isReceipt } = await carryOut(
      plan,
      client,
      () => {},
    );
    return {
      ...failures.length > 0 && { error: failures.join("; ") },
      lines,
      warnings,
      isInDoubt,
      isAnswer: true,
      receiptName: isReceipt ? receiptName(result as Receipt) : undefined,
    };
  });
}
