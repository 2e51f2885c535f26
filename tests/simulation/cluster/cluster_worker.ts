/** Runs seeds of the swarm in a thread of its own: gets numbers of seeds, answers with what came of each. */

import { runSchedule } from "./cluster_schedule.ts";

/** What a thread answers for a seed. */
export interface SeedOutcome {
  readonly seed: number;
  readonly acknowledged: number;
  /** The log and what went wrong; null where nothing did. */
  readonly failure: string | null;
}

// Seeds throw thousands of expected errors. One that fails has its stack when it is run alone.
Error.stackTraceLimit = 0;

const thread = self as unknown as {
  onmessage: (event: MessageEvent<number>) => void;
  postMessage(outcome: SeedOutcome): void;
};

thread.onmessage = async ({ data: seed }) => {
  const { acknowledged, log, failure } = await runSchedule(seed);
  thread.postMessage({
    seed,
    acknowledged,
    failure: failure === null ? null : `${log.join("\n")}\n\n${failure.stack}`,
  });
};
