/**
 * Signals a test together with all processes that it started. Only on Linux are those processes found.
 *
 * They are recognised by `KAAS_TEST_JOB` in their environment, since daemons leave their parent and their group.
 * Invariant: a process that the test itself has stopped stays stopped after a pause.
 */

import { setTimeout as sleep } from "node:timers/promises";

const PAUSE_MS = 2000;
/** Pauses are at least this far apart, or two of them would act as a single longer pause. */
const MIN_GAP_MS = 4000;
const RANDOM_GAP_MS = 6000;

/** Pauses at random times until `test` has exited, as a busy or migrating virtual machine does. */
export async function pauseAtRandom(test: Deno.ChildProcess, jobId: string): Promise<void> {
  const exitsWithin = (ms: number) => Promise.race([test.status.then(() => true), sleep(ms, false, { ref: false })]);
  for (let gapMs = 0; !await exitsWithin(gapMs + Math.random() * RANDOM_GAP_MS); gapMs = MIN_GAP_MS) {
    // The test stops first and continues last, so that it sends no signals of its own in between.
    signal(test.pid, "SIGSTOP");
    const pause = sleep(PAUSE_MS);
    const others = processesOf(jobId).filter(({ pid, isStopped }) => pid !== test.pid && !isStopped);
    // `script` stops itself when it sees its child stop. Stopped from here, it would see that only after the pause.
    for (const { pid, name } of others) if (name !== "script") signal(pid, "SIGSTOP");
    await pause;
    for (const { pid } of [...others, test]) signal(pid, "SIGCONT");
  }
}

/** Kills the processes of a job, also those that its test has stopped. */
export function killAll(jobId: string): void {
  for (const { pid } of processesOf(jobId)) signal(pid, "SIGKILL");
}

function processesOf(jobId: string): { pid: number; name: string; isStopped: boolean }[] {
  if (Deno.build.os !== "linux") return [];
  // Deno itself reads /proc only with all rights.
  const script = 'grep -lzxF "KAAS_TEST_JOB=$0" /proc/[0-9]*/environ | sed s/environ/status/ | xargs -r cat';
  const { stdout } = new Deno.Command("sh", { args: ["-c", script, jobId], stderr: "null" }).outputSync();
  return new TextDecoder().decode(stdout).split(/^Name:\t/m).slice(1).map((status) => ({
    pid: Number(/^Pid:\t(\d+)/m.exec(status)![1]),
    name: status.split("\n")[0],
    // A SIGSTOP that is still pending is bit 18 of ShdPnd.
    isStopped: /^State:.T|^ShdPnd:.*[4-7c-f]....$/m.test(status),
  })).filter(({ pid }) => pid > 0);
}

function signal(pid: number, name: Deno.Signal): void {
  try {
    Deno.kill(pid, name);
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}
