/** Runs `kaas admin` in the test's process. */

import assert from "node:assert/strict";
import { type Ran, run } from "./command_line.ts";

/** The arguments after `admin`. A string is split at its spaces. */
type Command = string | readonly string[];

interface AdminOptions {
  /** The address of a broker. Without a port, the command gets no `--bootstrap`. */
  readonly host?: string;
  readonly port?: number;
  readonly environment?: Readonly<Record<string, string>>;
}

/** Returns the exit code and output of a command that may fail. */
export function tryAdmin(
  command: Command,
  { host = "127.0.0.1", port, environment = {} }: AdminOptions = {},
): Promise<Ran> {
  const connection = port ? ["--bootstrap", `${host}:${port}`, "--timeout", "60"] : [];
  return run(["admin", ...argumentsOf(command), ...connection], { environment });
}

/** Returns the output of a command that must succeed. */
export async function adminText(command: Command, options?: AdminOptions): Promise<string> {
  const { code, out, err } = await tryAdmin(command, options);
  assert.equal(code, 0, `${argumentsOf(command).join(" ")}: ${err || out}`);
  return out;
}

/** Returns the JSON result of a command that must succeed. */
export async function admin(command: Command, options?: AdminOptions) {
  return JSON.parse(await adminText([...argumentsOf(command), "--json"], options));
}

function argumentsOf(command: Command): readonly string[] {
  return typeof command === "string" ? command.split(" ") : command;
}

/** Returns whether `kaas health` finds nothing, except the slow syncs of a busy machine, which it reports for a minute. */
export async function isHealthy(options: AdminOptions): Promise<boolean> {
  const { code, out } = await tryAdmin("health --json", options);
  if (code === 0 || out === "") return code === 0;
  return JSON.parse(out).reasons.every((reason: unknown) => /is slow: syncs take/.test(JSON.stringify(reason)));
}
