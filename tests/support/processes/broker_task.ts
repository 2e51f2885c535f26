/** `kaas broker` with the command line of its task, for tests of what the process prints. */

import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { repositoryFolder } from "../source/source_files.ts";
import { spawnSignalled } from "./signalled.ts";

interface Started {
  readonly child: Deno.ChildProcess;
  /** The broker's stdout, up to and including the "broker started" line. */
  readonly output: string;
  /** Reads on until the process ends. Deno itself writes to stderr when it fills its cache. */
  ended(): Promise<{ code: number; output: string; stderr: string }>;
}

/** The command line of the `broker` task. */
export function brokerCommand(...args: string[]): string[] {
  return [Deno.execPath(), ...denoArguments("broker", ...args)];
}

export async function start(command: string[], env: Record<string, string> = {}): Promise<Started> {
  const child = spawnSignalled(command, { cwd: repositoryFolder, env, stdin: "piped" });
  const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  let output = "";
  while (!/kaas broker started[^\n]*\n/.test(output)) {
    const part = await reader.read();
    if (part.done) break;
    output += part.value;
  }
  const ended = async () => {
    for (let part = await reader.read(); !part.done; part = await reader.read()) output += part.value;
    const stderr = await new Response(child.stderr).text();
    return { code: (await child.status).code, output, stderr };
  };
  if (!/kaas broker started/.test(output)) {
    throw new Error(`the broker did not start: ${JSON.stringify(await ended())}`);
  }
  return { child, output, ended };
}
