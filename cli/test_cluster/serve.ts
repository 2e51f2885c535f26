/**
 * The process that `startKaas` starts, with a data folder as its argument. It takes calls as JSON lines on stdin, answers
 * on stdout and logs to stderr, so only its parent can control it. It ends when the parent does.
 */

import { finishesWithin, keepAlive, systemClock } from "../../lib/base/clock.ts";
import { createLogger, errorText } from "../../lib/base/observability/logger.ts";
import { reportUnhandled, stopSignals } from "../exit.ts";
import { processTerminal } from "../terminal.ts";
import { TestCluster } from "./test_cluster.ts";

/** File operations in flight can add to a folder while it is being removed. */
const REMOVAL_TRIES = 5;
const STOP_MS = 5000;

const [dataFolder] = Deno.args;
const { out, err } = processTerminal();
const logger = createLogger({ level: "info", format: "text", clock: systemClock, write: err });
reportUnhandled((error) => logger.error("unexpected failure; please report it", { error }));
const cluster = new TestCluster(dataFolder, logger);

async function answer({ id, method, args }: { id: number; method: keyof TestCluster; args: unknown[] }) {
  try {
    // JSON turns an omitted argument into null.
    return { id, result: await Reflect.apply(cluster[method], cluster, args.map((arg) => arg ?? undefined)) };
  } catch (error) {
    return { id, error: errorText(error, { forPeople: true }) };
  }
}

async function end(): Promise<never> {
  // Windows removes no folder that has an open file.
  if (Deno.build.os === "windows") await keepAlive(finishesWithin(systemClock, STOP_MS, cluster.stop()));
  for (let tries = 0; tries < REMOVAL_TRIES; tries++) {
    try {
      Deno.removeSync(dataFolder, { recursive: true });
    } catch {
      // Already gone, or not yet empty.
    }
  }
  Deno.exit();
}

for (const signal of stopSignals) Deno.addSignalListener(signal, end);
let rest = "";
for await (const text of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
  const lines = (rest + text).split("\n");
  rest = lines.pop()!;
  for (const line of lines) void answer(JSON.parse(line)).then((reply) => out(`${JSON.stringify(reply)}\n`));
}
await end();
