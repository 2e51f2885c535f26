/**
 * Implements `kaas test-broker`. Calls come on stdin and are answered on stdout, one after the other, so only the parent
 * can control the brokers. `docs/guides/test-with-kaas.md` describes them.
 */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { repeat, systemClock } from "../../lib/base/clock.ts";
import { createLogger, errorText } from "../../lib/base/observability/logger.ts";
import type { CommandContext } from "../command_context.ts";
import { type Call, parseCall } from "./calls.ts";
import { TestCluster } from "./test_cluster.ts";

const PARENT_CHECK_MS = 250;
const MAX_LOG_LENGTH = 1 << 20;

export async function serve(context: CommandContext, { verbose }: { readonly verbose?: true }): Promise<void> {
  const { terminal, streams } = context;
  let log = "";
  const write = (text: string) => {
    if (verbose) terminal.err(text);
    log += text;
    if (log.length > 2 * MAX_LOG_LENGTH) log = log.slice(-MAX_LOG_LENGTH);
  };
  const logger = createLogger({ level: "info", format: "text", clock: systemClock, write });
  context.reportUnhandled((error) => logger.error("unexpected failure; please report it", { error }));
  await using cluster = new TestCluster({ logger, logs: () => log.slice(-MAX_LOG_LENGTH), kaas: context.invocation });

  const answer = async (line: string) => {
    let id: unknown = null;
    try {
      const json = JSON.parse(line);
      id = json?.id ?? null;
      const { method, params }: Call = parseCall(json);
      return { id, result: await cluster[method](params as never) ?? null };
    } catch (error) {
      return { id, error: errorText(error, { forPeople: true }) };
    }
  };
  const answerAll = async () => {
    for await (const line of createInterface({ input: Readable.from((await streams.input("-")).chunks) })) {
      if (line.trim() !== "") await streams.write(new TextEncoder().encode(`${JSON.stringify(await answer(line))}\n`));
    }
  };
  await Promise.race([answerAll(), context.nextStopSignal(), parentEnded()]);
}

/** The end of stdin may never come: another child of the parent can have inherited the pipe. */
function parentEnded(): Promise<void> {
  const parent = Deno.ppid;
  return new Promise((resolve) => repeat(systemClock, PARENT_CHECK_MS, () => Deno.ppid !== parent && resolve()));
}
