/** `kaas import-kafka --from`, in this process or as a process of its own. */

import assert from "node:assert/strict";
import type { CopyStatus } from "../../../cli/import_kafka/progress.ts";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { repositoryFolder } from "../source/source_files.ts";
import { until } from "./broker_process.ts";
import { type Ran, run } from "./command_line.ts";

/** The source's port, and the data folder. */
export interface Ends {
  readonly port: number;
  readonly folder: string;
}

function importArguments({ port, folder }: Ends, flags: string): string[] {
  return ["import-kafka", "--from", `127.0.0.1:${port}`, "--data", folder, ...flags.split(" ").filter(Boolean)];
}

export function tryImport(ends: Ends, flags = "", environment: Record<string, string> = {}): Promise<Ran> {
  return run(importArguments(ends, flags), { environment });
}

/** Returns all that a successful import prints. */
export async function imported(...command: Parameters<typeof tryImport>): Promise<string> {
  const { code, out, err } = await tryImport(...command);
  assert.equal(code, 0, out + err);
  return out + err;
}

export async function assertImportFails(message: RegExp, ...command: Parameters<typeof tryImport>): Promise<void> {
  const { code, out, err } = await tryImport(...command);
  assert.match(out + err, message);
  assert.equal(code, 1);
}

/** An import as a process. With `--follow --json`, it prints its status once a second. */
export class ImportProcess implements AsyncDisposable {
  out = "";
  err = "";
  /** Resolves to the exit code. */
  readonly ended: Promise<number>;
  readonly #child: Deno.ChildProcess;
  #hasEnded = false;

  constructor(ends: Ends, flags = "--follow --json") {
    this.#child = new Deno.Command(Deno.execPath(), {
      args: denoArguments(...importArguments(ends, flags)),
      cwd: repositoryFolder,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    const read = async (stream: ReadableStream<Uint8Array<ArrayBuffer>>, into: "out" | "err") => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) this[into] += text;
    };
    const status = this.#child.status.finally(() => this.#hasEnded = true);
    this.ended = Promise.all([status, read(this.#child.stdout, "out"), read(this.#child.stderr, "err")])
      .then(([{ code }]) => code);
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Resolves at the next status that `isWanted` accepts. */
  async until(what: string, isWanted: (status: CopyStatus) => boolean): Promise<void> {
    const from = this.out.lastIndexOf("\n") + 1;
    await until(() => {
      assert.ok(!this.#hasEnded, this.err);
      return this.out.slice(from).split("\n").slice(0, -1).some((line) => isWanted(JSON.parse(line)));
    }, what).catch((cause) => {
      throw new Error(`${this.out.slice(-1000)}${this.err}`, { cause });
    });
  }

  /** Waits until the import has `partitions` partitions, and has caught up with the source's current records. */
  untilUpToDate(partitions: number): Promise<void> {
    const sinceMs = Date.now();
    return this.until(
      "the copy to be up to date",
      (status) =>
        status.partitions === partitions && status.lag === 0 && status.problems.length === 0 &&
        status.completeAsOfMs > sinceMs,
    );
  }

  stop(signal: Deno.Signal = "SIGTERM"): Promise<number> {
    try {
      if (!this.#hasEnded) this.#child.kill(signal);
    } catch {
      // The process has just ended by itself.
    }
    return this.ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("SIGKILL");
  }
}

/** The load beside an import: runs `step` again and again, until the result is disposed of. */
export function keepDoing(step: (count: number) => Promise<unknown>): AsyncDisposable {
  let isStopped = false;
  const running = (async () => {
    for (let count = 0; !isStopped; count++) await step(count);
  })();
  // The disposal reports a failure.
  running.catch(() => {});
  return {
    async [Symbol.asyncDispose]() {
      isStopped = true;
      await running;
    },
  };
}
