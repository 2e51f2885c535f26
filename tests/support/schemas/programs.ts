import assert from "node:assert/strict";
import { clientCommand, type Part } from "../clients/toolchain.ts";

/** Runs a program of `tests/clients` that maps a JSON list of tasks to a list of results. */
export async function resultsOf<T>(part: Part, command: string, tasks: readonly unknown[]): Promise<T[]> {
  const [program, ...args] = [...clientCommand(part)!, command];
  const child = new Deno.Command(program, { args, stdin: "piped", stdout: "piped", stderr: "piped" }).spawn();
  const [{ success, stdout, stderr }] = await Promise.all([
    child.output(),
    Response.json(tasks).body!.pipeTo(child.stdin).catch(() => {}),
  ]);
  assert.ok(success, new TextDecoder().decode(stderr));
  return JSON.parse(new TextDecoder().decode(stdout));
}

/** The options of a test that needs these parts. */
export function needs(...parts: Part[]): { ignore: boolean } {
  return { ignore: parts.some((part) => clientCommand(part) === null) };
}
