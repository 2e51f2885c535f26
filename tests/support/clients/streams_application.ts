/** The Kafka Streams application of the tests, which counts the records of the topic `in` exactly once. */

import assert from "node:assert/strict";
import { clientCommand } from "./toolchain.ts";

/** The application counts the records by the number in their keys, modulo this. */
export const GROUPS = 250;

/** Runs the Streams application as a process, which logs only to stderr. */
export class Application {
  #child: Deno.ChildProcess;
  readonly #said: string[] = [];

  constructor(
    private readonly bootstrap: string,
    private readonly folder: string,
    private readonly protocol: string,
    private readonly host = "first",
  ) {
    this.#child = this.#start();
  }

  #start(): Deno.ChildProcess {
    const [program, ...args] = clientCommand("kafka-streams")!;
    const child = new Deno.Command(program, {
      args: [...args, this.bootstrap, `${this.folder}/${this.host}`, String(GROUPS), this.protocol, `${this.host}:1`],
      stdout: "null",
      stderr: "piped",
    }).spawn();
    void this.#listen(child);
    return child;
  }

  async #listen({ stderr }: Deno.ChildProcess): Promise<void> {
    for await (const text of stderr.pipeThrough(new TextDecoderStream())) this.#said.push(text);
  }

  async kill(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#child.status;
  }

  restart(): void {
    this.#child = this.#start();
  }

  get said(): string {
    return this.#said.join("");
  }
}

/** Returns each group's last count from the keys of the topic `out`. Asserts that its counts are 1, 2, 3 … in order. */
export function countsOf(keys: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const key of keys) {
    const [group, count] = key.split("=");
    assert.equal(Number(count), (counts.get(group) ?? 0) + 1, `group ${group}`);
    counts.set(group, Number(count));
  }
  return counts;
}
