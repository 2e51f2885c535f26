/** Child processes that can be stopped cleanly on every system. */

import { fileURLToPath } from "node:url";

const OWN_CONSOLE = fileURLToPath(new URL("own_console.ts", import.meta.url));

/** Starts a process with piped output. On Windows, its `kill` presses Ctrl-C for SIGINT and SIGTERM. */
export function spawnSignalled(
  [program, ...args]: readonly string[],
  options: Pick<Deno.CommandOptions, "cwd" | "env" | "stdin"> = {},
): Deno.ChildProcess {
  const piped = { stdin: "null", ...options, stdout: "piped", stderr: "piped" } as const;
  if (Deno.build.os !== "windows") return new Deno.Command(program, { ...piped, args }).spawn();
  const wrapped = ["run", "-A", OWN_CONSOLE, program, ...args];
  const child = new Deno.Command(Deno.execPath(), { ...piped, args: wrapped, stdin: "piped" }).spawn();
  const input = child.stdin.getWriter();
  void child.status.then(() => input.close()).catch(() => {});
  const kill = (signal = "SIGTERM") => void input.write(new TextEncoder().encode(signal)).catch(() => {});
  return Object.assign(child, { kill });
}
