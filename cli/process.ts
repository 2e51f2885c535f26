/**
 * Connects a command to the process: arguments, environment, permissions and signals.
 *
 * The environment is read once, here. Detecting unknown variables means listing them, which needs full env permission.
 * Commands revoke that permission before any long-running work.
 */

import { readInputText } from "../lib/volume/disk/input_file.ts";
import type { CommandContext } from "./command_context.ts";
import { exitCode, reportUnhandled, stopSignals } from "./exit.ts";
import { runCommandLine } from "./program.ts";
import { processStreams } from "./streams.ts";
import { invocationOf } from "./suggestions.ts";
import { processTerminal } from "./terminal.ts";

/** Signals this close count as one: Ctrl-C arrives from the terminal, and again from a task runner. */
const REPEATED_SIGNAL_MS = 1000;
const PARENT_CHECK_MS = 250;

/** Runs this process's command line and ends the process. */
export async function startProcess(): Promise<never> {
  const environment = Deno.env.toObject();
  const context: CommandContext = {
    terminal: processTerminal(),
    streams: processStreams,
    environment,
    invocation: invocationOf(environment),
    readTextFile: readInputText,
    deviceOf: (path) => Deno.stat(path).then(({ dev }) => dev, () => null),
    giveUp: async (...rights) => {
      for (const name of rights) await Deno.permissions.revoke({ name });
    },
    confirm: (question) => Deno.stdin.isTerminal() ? globalThis.confirm(question) : null,
    nextStopSignal: () => nextStopSignal(Number(environment.KAAS_PARENT_PID)),
    reportUnhandled,
  };
  Deno.exit(await runCommandLine(Deno.args, context));
}

/** @param parentPid the npm package's launcher, which cannot pass a SIGKILL on; NaN without one */
function nextStopSignal(parentPid: number): Promise<string> {
  let firstMs: number | undefined;
  return new Promise((resolve) => {
    if (parentPid) {
      setInterval(() => Deno.ppid !== parentPid && resolve("the exit of its parent process"), PARENT_CHECK_MS);
    }
    // The runtime does not keep a signal ignored, as nohup asks. But nohup also takes the output off the terminal.
    const hasTerminal = Deno.stdout.isTerminal() || Deno.stderr.isTerminal();
    if (Deno.build.os !== "windows") Deno.addSignalListener("SIGHUP", () => hasTerminal && resolve("SIGHUP"));
    for (const signal of stopSignals) {
      Deno.addSignalListener(signal, () => {
        firstMs ??= performance.now();
        if (performance.now() - firstMs >= REPEATED_SIGNAL_MS) Deno.exit(exitCode.failure);
        resolve(signal);
      });
    }
  });
}
