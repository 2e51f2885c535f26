/** `kaas standby` as a process of its own. */

import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { until } from "./broker_process.ts";

/** Resolves when the standby has logged its health port. Disposal kills the process. */
export async function spawnStandby(...args: string[]): Promise<{ logs(): string } & AsyncDisposable> {
  const child = new Deno.Command(Deno.execPath(), {
    args: denoArguments("standby", ...args, "--interval=100ms", "--health-listen=127.0.0.1:0"),
    stdin: "null",
    stdout: "piped",
  }).spawn();
  let logs = "";
  let hasExited = false;
  const ended = Promise.all([
    child.status.then(() => hasExited = true),
    child.stdout.pipeThrough(new TextDecoderStream()).pipeTo(
      new WritableStream({ write: (text) => void (logs += text) }),
    ),
  ]);
  await until(() => hasExited || /"health":.*\n/.test(logs), "the standby to start");
  assert.ok(!hasExited, logs);
  return {
    logs: () => logs,
    async [Symbol.asyncDispose]() {
      if (!hasExited) child.kill("SIGKILL");
      await ended;
    },
  };
}
