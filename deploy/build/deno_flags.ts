/**
 * The permissions and V8 flags of kaas. They are written once, in the `kaas` task of deno.json. Deno's permission sets
 * would print a warning at each start, and the npm package runs without a deno.json.
 *
 * Pretenuring is off because requests live long while partitions open. V8 would from then on allocate their parts in the
 * old generation, where they keep young garbage alive until the next major collection.
 */

import { fileURLToPath } from "node:url";
import project from "../../deno.json" with { type: "json" };

export const denoFlags = project.tasks.kaas.command.split(" ").filter((word) => word.startsWith("--"));

/** Returns Deno's arguments to run `kaas ARGS` from source, without `deno task`, which cannot pass a SIGKILL on. */
export function denoArguments(...args: string[]): string[] {
  return ["run", ...denoFlags, fileURLToPath(new URL("../../main.ts", import.meta.url)), ...args];
}
