/** The one place where a command asks before it does what cannot be undone. */

import { CommandFailure } from "../lib/base/command_errors.ts";
import { printable } from "../lib/base/text_table.ts";
import type { CommandContext } from "./command_context.ts";

/**
 * Returns if `--yes` was given, or the person at the terminal agrees.
 * @param doomed a line for each thing that would go, unless the command line names it.
 * @throws {CommandFailure}
 */
export function requireConsent(
  { terminal, confirm }: Pick<CommandContext, "terminal" | "confirm">,
  { yes }: { readonly yes?: boolean | undefined },
  question: string,
  doomed: readonly string[] = [],
): void {
  if (yes) return;
  for (const line of doomed) terminal.err(`${printable(line)}\n`);
  const answer = confirm(question);
  if (answer) return;
  if (answer === false) throw new CommandFailure("nothing was changed");
  // Nobody has seen the question, and it may be all that says what the command would do.
  throw new CommandFailure(`${question} Nothing was changed: confirm at the prompt or use --yes`);
}
