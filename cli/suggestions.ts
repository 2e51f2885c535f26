/** Makes the command lines that kaas suggests work when they are pasted. */

import { basename, dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { shellWord } from "../lib/base/advice.ts";

/** Returns what the user types to run kaas the way that this process was run. */
export function invocationOf(environment: Readonly<Record<string, string>>): string {
  if (Deno.mainModule.endsWith(".ts")) {
    // `deno task` sets this. The command that `deno install` makes runs the source too, but from anywhere.
    if (environment.INIT_CWD === undefined) return "kaas";
    return `${environment.npm_command === "exec" ? `npx -y deno@${Deno.version.deno}` : "deno"} task -q kaas`;
  }
  // npx has fetched kaas from a URL. Without that URL, it would look for a package of this name in the registry.
  const fetched = /^.*\/_npx\/[^/]+\/node_modules\//.exec(Deno.mainModule)?.[0];
  if (fetched !== undefined) return shellWord(fileURLToPath(`${fetched}.bin/kaas`));
  if (!Deno.build.standalone) return environment.npm_command ? "npx kaas" : "kaas";
  // Shells put the path by which they ran a program into `_`.
  const path = environment._ ?? "";
  if (!basename(path).startsWith("kaas")) return "kaas";
  return environment.PATH?.split(":").includes(dirname(path)) ? basename(path) : shellWord(path);
}

/** Rewrites the examples and suggestions in a text. A suggestion that ends the text also gets `flags`. */
export function withRunnableCommands(text: string, invocation = "kaas", flags: readonly string[] = []): string {
  return text.replace(
    /$(?<=(?:\b[Ss]ee|\brun|\|) kaas [\w. -]+)/,
    () => flags.map((flag) => ` ${shellWord(flag)}`).join(""),
  )
    .replace(/(?<=^ +|\| |\$\(|['"]|\b(?:[Ss]ee|run|with|as in) )kaas(?= [a-z-])/gm, () => invocation);
}
