/** Times a broker from the start of its process to the answer to the first ApiVersions request. Times are ms. */

import { answers, freePort, spawnKaas } from "./brokers.ts";
import { output } from "./tools.ts";

/** The times of `runs` starts, after one that does not count. */
export async function repeat(runs: number, startOnce: () => Promise<number>): Promise<number[]> {
  await startOnce();
  const times: number[] = [];
  while (times.length < runs) times.push(await startOnce());
  return times;
}

export function startKaas(command: readonly string[], dataFolder: string): () => Promise<number> {
  return async () => {
    const port = freePort();
    const begin = performance.now();
    const { stop } = spawnKaas(command, { port, dataFolder, settings: [] });
    try {
      await answers(port, 1);
      return performance.now() - begin;
    } finally {
      await stop();
    }
  };
}

/** Kafka's launcher starts a shell first, and looks for an answer only five times a second. */
export function startKafka(kafka: string, folder: string): () => Promise<number> {
  return async () => {
    const begin = performance.now();
    const pid = await output(kafka, ["start", String(freePort()), folder, "fsync"]);
    const took = performance.now() - begin;
    await output(kafka, ["stop", pid.trim()]);
    return took;
  };
}
