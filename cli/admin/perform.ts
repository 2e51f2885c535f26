/** Presents an operation of `lib/admin/operations/changes/` on the command line. */

import {
  carryOut,
  confirmedPlan,
  type Outcome,
  type Planner,
  previewOf,
} from "../../lib/admin/operations/changes/plan.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { printable } from "../../lib/base/text_table.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import type { CommandContext } from "../command_context.ts";
import { requireConsent } from "../consent.ts";
import { withProgress } from "../progress_bar.ts";
import { type ConnectedOptions, printResult, withCluster } from "./cluster_options.ts";

type Options = ConnectedOptions & { readonly yes?: boolean | undefined };

/** Plans an operation, asks if it destroys something, and runs it. @param client null for a change on the volume */
export async function outcomeOf<Params>(
  context: CommandContext,
  options: Options,
  client: ClusterClient | null,
  planner: Planner<Params>,
  params: Params,
): Promise<Outcome> {
  let plan = await planner(params);
  const preview = plan.loss !== null && !options.yes ? await previewOf(plan, params) : null;
  if (preview !== null) {
    requireConsent(context, options, plan.loss!.question, preview.effects);
    plan = await confirmedPlan(planner, preview);
  }
  const outcome = await withProgress(context.terminal, (progress) => carryOut(plan, client, progress));
  const isRead = new Set(preview?.effects);
  return { ...outcome, warnings: outcome.warnings?.filter((line) => !isRead.has(line)) };
}

/** @throws {CommandFailure} after printing what was done, if that is not everything */
export function printOutcome(context: CommandContext, options: ConnectedOptions, outcome: Outcome): void {
  const { result, lines, warnings = [], failures = [] } = outcome;
  printResult(context, options, result, () => linesText(lines));
  if (warnings.length > 0) context.terminal.err(linesText(warnings));
  if (failures.length > 0) throw new CommandFailure(failures.join("; "));
}

/** A name in a line cannot begin another line. */
export function linesText(lines: readonly string[]): string {
  return lines.map((line) => `${printable(line)}\n`).join("");
}

/** Runs an operation on the cluster that the options name, and prints its outcome. */
export function perform<Params>(
  context: CommandContext,
  options: Options,
  plan: (client: ClusterClient, params: Params) => ReturnType<Planner<Params>>,
  params: NoInfer<Params>,
): Promise<void> {
  return withCluster(context, options, async (client) => {
    printOutcome(context, options, await outcomeOf(context, options, client, (one) => plan(client, one), params));
  });
}
