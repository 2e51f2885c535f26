/**
 * Implements `kaas test-broker`. Calls come on stdin and are answered on stdout, so only the parent can control the
 * brokers. `docs/guides/test-with-kaas.md` describes them.
 */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { Mutex } from "../../lib/base/async/mutex.ts";
import { repeat, systemClock } from "../../lib/base/clock.ts";
import type { ResolveSettings } from "../../lib/test_broker/brokers/settings.ts";
import { TestClusters } from "../../lib/test_broker/test_clusters.ts";
import { resolveSettings } from "../broker_settings.ts";
import type { CommandContext } from "../command_context.ts";

const PARENT_CHECK_MS = 250;

export async function serve(context: CommandContext, { verbose }: { readonly verbose?: true }): Promise<void> {
  const { terminal, streams } = context;
  await using clusters = new TestClusters({
    resolveSettings: resolveGiven,
    kaas: context.invocation,
    log: (text) => verbose && terminal.err(text),
  });
  context.reportUnhandled((error) => clusters.report(error));

  const output = new Mutex();
  const send = (reply: object) =>
    output.run(() => streams.write(new TextEncoder().encode(`${JSON.stringify(reply)}\n`)));
  const answerAll = async () => {
    const pending = new Set<Promise<unknown>>();
    for await (const line of createInterface({ input: Readable.from((await streams.input("-")).chunks) })) {
      if (line.trim() === "") continue;
      const answering: Promise<unknown> = clusters.answer(line).then(send).finally(() => pending.delete(answering));
      pending.add(answering);
    }
    await Promise.all(pending);
  };
  await Promise.race([answerAll(), context.nextStopSignal(), parentEnded()]);
}

const resolveGiven: ResolveSettings = (given, nodeId, dataFolder) => {
  const resolved = resolveSettings({
    flags: { "data": [dataFolder], "node-id": [`${nodeId}`] },
    set: Object.entries(given).map(([name, value]) => `${name}=${value}`),
    environment: {},
    file: null,
  });
  if ("problems" in resolved) throw new Error(resolved.problems.join("; ").replaceAll("--set ", "setting "));
  return resolved;
};

/** The end of stdin may never come: another child of the parent can have inherited the pipe. */
function parentEnded(): Promise<void> {
  const parent = Deno.ppid;
  return new Promise((resolve) => repeat(systemClock, PARENT_CHECK_MS, () => Deno.ppid !== parent && resolve()));
}
