/**
 * Many connections to a broker, and their effect on a producer. Real clients have their own machines, so a crowd that
 * only logs in runs only on a core that is idle.
 */

import assert from "node:assert/strict";
import { batchOf, WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { connectAsAlice } from "./secured_brokers.ts";
import { pause } from "./tools.ts";

/** How many connections of a crowd with work are being opened at once. */
const AT_ONCE = 100;

export interface CrowdOptions {
  readonly port: number;
  readonly count: number;
  readonly logsIn: boolean;
  /** The path of the authority, for TLS. */
  readonly ca?: string | undefined;
  /** Each connection produces and fetches one batch of this size before it falls silent. */
  readonly work?: { readonly topic: string; readonly bytes: number };
}

export class Crowd implements AsyncDisposable {
  readonly #signals: ReadableStreamDefaultReader;

  private constructor(private readonly child: Deno.ChildProcess) {
    this.#signals = child.stdout.getReader();
  }

  /** Starts the process, which does not connect yet. */
  static async prepare(options: CrowdOptions): Promise<Crowd> {
    const args = [
      options.work ? "--other" : "--idle",
      "0",
      Deno.execPath(),
      "run",
      "-A",
      import.meta.filename!,
      JSON.stringify(options),
    ];
    const crowd = new Crowd(new Deno.Command("chrt", { args, stdin: "piped", stdout: "piped" }).spawn());
    await crowd.#signal();
    return crowd;
  }

  /** Resolves when all connections are open. They stay so. */
  async arrive(): Promise<void> {
    await this.child.stdin.getWriter().write(Uint8Array.of(1));
    await this.#signal();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.child[Symbol.asyncDispose]();
  }

  async #signal(): Promise<void> {
    assert.ok(!(await this.#signals.read()).done, "the crowd has failed");
  }
}

/** Produces single records, with pauses between them, until `end` settles. Returns their latencies in ms. */
export async function produceLatencies(wire: WireClient, topic: string, pauseMs: number, end: Promise<unknown>) {
  const latencies: number[] = [];
  const batch = batchOf(["x"]);
  let isOver = false;
  Promise.allSettled([end]).then(() => isOver = true);
  while (!isOver) {
    const startMs = performance.now();
    await wire.append(topic, batch);
    latencies.push(performance.now() - startMs);
    await pause(pauseMs);
  }
  await end;
  return latencies;
}

export function p99(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * 0.99)];
}

if (import.meta.main) {
  const { port, count, logsIn, ca, work }: CrowdOptions = JSON.parse(Deno.args[0]);
  const batch = batchOf(["x".repeat(work?.bytes ?? 0)]);
  const signalAndWait = () => (console.log(), Deno.stdin.read(new Uint8Array(1)));
  await signalAndWait();
  let left = count;
  await Promise.all(Array.from({ length: work ? AT_ONCE : count }, async () => {
    while (left-- > 0) {
      const wire = new WireClient(await (logsIn ? connectAsAlice(port, ca) : RawClient.connect(port)));
      if (work === undefined) continue;
      await wire.append(work.topic, batch);
      await wire.fetch(work.topic, 0, { partitionMaxBytes: batch.length });
    }
  }));
  await signalAndWait();
}
