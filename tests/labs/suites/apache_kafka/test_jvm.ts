/** A JVM that runs Apache Kafka's tests, one part after another. `adapter/src/TestRunner.java` is its other end. */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { type Temporary, temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { withKnownReason } from "./not_applicable.ts";
import type { Outcome, Result } from "./results.ts";

/** Tests that run together: a method with all its parameters, or a class whose methods share a cluster. */
export interface Part {
  /** The beginning of its tests' names, such as `tools/TopicCommandTest.testCreate` or `streams/EosIntegrationTest`. */
  readonly name: string;
  readonly javaClass: string;
  /** Empty for a whole class. */
  readonly method: string;
}

export interface TestJvmOptions {
  /** Where `tests/clients/install` has put the jars and the adapter. */
  readonly installed: string;
  /** The command that starts a kaas broker, or null to leave Kafka's own brokers in place. */
  readonly kaasCommand: readonly string[] | null;
}

/** For tests that have no time limit of their own. */
const DEFAULT_LIMIT = "5m";
/** Ends a test that ignores JUnit's interrupt. Most of Kafka's own limits are 10 minutes or less. */
const SILENCE_LIMIT_MS = 11 * 60_000;

/** These tests collect metrics in a static field, and count those of earlier tests in the same JVM too. */
const LEAVES_STATE = /^mirrormaker\/.*testConnectorMetrics/;

export class TestJvm implements AsyncDisposable {
  #isUsable = true;
  readonly #folder: Temporary = temporaryFolder();
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #lines: AsyncIterator<string>;

  constructor({ installed, kaasCommand }: TestJvmOptions) {
    const args = [
      ...["-ea", "-Xmx2g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"],
      // Verification would load the Kerberos server of the SASL tests, which is not among the jars.
      ...["-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", "-XX:-PrintWarnings"],
      `-Djava.io.tmpdir=${this.#folder.path}`,
      `-Djunit.jupiter.execution.timeout.default=${DEFAULT_LIMIT}`,
      kaasCommand === null ? "-Dkaas.withKafka=true" : `-Dkaas.command=${kaasCommand.join("\n")}`,
      ...["-cp", `${installed}/classes:${installed}/libs/*`, "kaas.adapter.TestRunner"],
    ];
    this.#process = new Deno.Command("java", { args, cwd: this.#folder.path, stdin: "piped", stdout: "piped" }).spawn();
    this.#input = this.#process.stdin.getWriter();
    this.#lines = createInterface(Readable.from(this.#process.stdout))[Symbol.asyncIterator]();
  }

  /** False once the JVM has exited, or is unfit for further tests. */
  get isUsable(): boolean {
    return this.#isUsable;
  }

  /** Returns the results of a part's tests. Their output and the brokers' logs go into `logFolder`. */
  async run(part: Part, logFolder: string): Promise<Result[]> {
    await this.#input.write(new TextEncoder().encode(`${part.javaClass}\t${part.method}\t${logFolder}\n`));
    const className = part.name.split(".")[0];
    const results: Result[] = [];
    while (true) {
      const line = await this.#nextLine();
      this.#isUsable = line !== undefined && line !== "done, exiting" && !LEAVES_STATE.test(part.name);
      if (line === undefined) return [...results, failure(part, "the JVM hung or died")];
      if (line.startsWith("done")) return results.length > 0 ? results : [failure(part, "JUnit found no test")];
      const [method, outcome, reason] = line.split("\t");
      const test = method === "" ? part.name : `${className}.${method}`;
      if (outcome === "broker failed") results.push({ test, outcome: "failed", reason });
      else results.push(withKnownReason({ test, outcome: outcome as Outcome, reason }));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close().catch(() => {});
    await this.#process.status;
    this.#folder.remove();
  }

  async #nextLine(): Promise<string | undefined> {
    const timer = setTimeout(() => this.#process.kill("SIGKILL"), SILENCE_LIMIT_MS);
    const { value } = await this.#lines.next();
    clearTimeout(timer);
    return value;
  }
}

function failure({ name }: Part, reason: string): Result {
  return { test: name, outcome: "failed", reason };
}
