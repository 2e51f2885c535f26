/** Child processes that can be stopped cleanly on every system. */

import { fileURLToPath } from "node:url";

const OWN_CONSOLE = fileURLToPath(new URL("own_console.ts", import.meta.url));

/** Starts a process with piped output. On Windows, `signal` presses Ctrl-C for SIGTERM, and otherwise kills. */
export function spawnSignalled(
  [program, ...args]: readonly string[],
  options: Pick<Deno.CommandOptions, "cwd" | "env"> = {},
): { readonly child: Deno.ChildProcess; signal(name: Deno.Signal): void } {
  const piped = { ...options, stdout: "piped", stderr: "piped" } as const;
  if (Deno.build.os !== "windows") {
    const child = new Deno.Command(program, { ...piped, args, stdin: "null" }).spawn();
    return { child, signal: (name) => child.kill(name) };
  }
  const wrapped = ["run", "-A", OWN_CONSOLE, program, ...args];
  const child = new Deno.Command(Deno.execPath(), { ...piped, args: wrapped, stdin: "piped" }).spawn();
  const input = child.stdin.getWriter();
  void child.status.then(() => input.close()).catch(() => {});
  return { child, signal: (name) => void input.write(new TextEncoder().encode(name)).catch(() => {}) };
}
