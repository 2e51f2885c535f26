/** Runs kaas commands in the test's process, and captures their output. */

import type { CommandContext } from "../../../cli/command_context.ts";
import { runCommandLine } from "../../../cli/program.ts";
import { processStreams } from "../../../cli/streams.ts";

export interface Ran {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Runs `kaas ARGS`. `context` overrides the command's environment, terminal and other dependencies. */
export async function run(args: readonly string[], context: Partial<CommandContext> = {}): Promise<Ran> {
  let out = "";
  let err = "";
  const code = await runCommandLine(args, {
    terminal: {
      out: (text) => void (out += text),
      err: (text) => void (err += text),
      outIsTerminal: false,
      errIsTerminal: false,
    },
    streams: {
      ...processStreams,
      outIsPipe: () => false,
      write(bytes) {
        out += new TextDecoder().decode(bytes);
        return Promise.resolve(true);
      },
    },
    environment: {},
    deviceOf: () => Promise.resolve(null),
    readTextFile: (path) => Promise.reject(new Error(`no file ${path}`)),
    giveUp: () => Promise.resolve(),
    confirm: () => null,
    nextStopSignal: () => new Promise(() => {}),
    reportUnhandled: () => {},
    ...context,
  });
  return { code, out, err };
}
