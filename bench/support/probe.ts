/**
 * Measures how long real clients wait, and counts their records. A probe is a program in `bench/tools/probes/` with the
 * arguments `BOOTSTRAP NAME [SETTING=VALUE…]`. Every 200 ms it writes a record to each of the 12 partitions of the topic
 * NAME, with the time in ms as its value. In the group NAME it reads that topic, or the one that `PROBE_SOURCE` names.
 *
 * For each record it prints `write|fail|read PARTITION VALUE [REASON]`, and for an error of its consumer `error REASON`.
 * Unlike the clients of the tests, it keeps its library's defaults, except that librdkafka is idempotent.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { systemClock, until } from "../../lib/base/clock.ts";
import { installedFolder } from "../../tests/support/clients/toolchain.ts";
import { readSource } from "../../tests/support/source/source_files.ts";
import { output } from "./tools.ts";

const sources = fileURLToPath(new URL("../tools/probes", import.meta.url));
const PARTITIONS = 12;
const TIMEOUT_MS = 150_000;

/** Builds the probes in `folder`. Returns their commands by client, and that of `prepare`. */
export async function buildProbes(folder: string) {
  const classPath = `${installedFolder("kafka-clients-4.4")}/libs/*:${folder}`;
  const python = `${installedFolder("confluent")}/bin/python`;
  const node = (installed: string | null) => [`${installed}/node`, `${sources}/probe.mjs`, `${installed}`];
  await output("javac", ["-cp", classPath, "-d", folder, `${sources}/Probe.java`]);
  await output("go", ["build", "-buildvcs=false", "-o", folder, "./..."], { cwd: sources });
  return {
    prepare: [`${folder}/prepare`],
    Java: ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath, "Probe"],
    librdkafka: [python, `${sources}/probe.py`],
    "franz-go": [`${folder}/probe`],
    Sarama: [`${folder}/sarama`],
    "kafka-go": [`${folder}/kafka_go`],
    KafkaJS: [...node(installedFolder("kafkajs")), "kafkajs"],
    platformatic: [...node(installedFolder("platformatic")), "@platformatic/kafka"],
  };
}

/** Returns a client's short timeouts from the table in the docs, so that the advice is what is measured. */
export function documentedSettings(client: string): string[] {
  const rows = readSource("docs/reference/failures.md").split("\n");
  return rows.find((row) => row.startsWith(`| ${client} |`) && row.includes("="))!.match(/[\w.]+=\w+/g)!;
}

/** Runs an event while the probes are steady, and waits until they have recovered from it. */
export async function observe(probes: readonly Probe[], event: () => Promise<unknown>): Promise<void> {
  const catchUp = () => Promise.all(probes.map((probe) => probe.catchUp()));
  await catchUp();
  // Once more, for the records that the start has delayed.
  await catchUp();
  for (const probe of probes) probe.longestMs = { write: 0, read: 0 };
  await event();
  await catchUp();
}

/** A running probe. */
export class Probe implements Disposable {
  /** The longest times from the creation of a record until its write ended, and until it was first read. */
  longestMs = { write: 0, read: 0 };
  /** `PARTITION VALUE` of each record that the library has reported as written. */
  readonly written: string[] = [];
  /** The reason for each failed record, and for each error of the consumer. */
  readonly failures: string[] = [];
  readonly errors: string[] = [];
  /** By partition. */
  readonly #latestMs = { write: Array(PARTITIONS).fill(0), read: Array(PARTITIONS).fill(0) };
  readonly #child: ChildProcess;

  constructor([program, ...args]: readonly string[]) {
    this.#child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"], detached: true });
    createInterface({ input: this.#child.stdout! }).on("line", (line) => this.#note(line));
  }

  /** Waits until each partition has had a new record written and read. A wait that does not end counts as infinite. */
  async catchUp(): Promise<void> {
    const nowMs = Date.now();
    await Promise.all((["write", "read"] as const).map(async (operation) => {
      const hasCaughtUp = () => Math.min(...this.#latestMs[operation]) > nowMs;
      const isOver = () => hasCaughtUp() || this.#child.exitCode !== null;
      await until(systemClock, isOver, { intervalMs: 100, timeoutMs: TIMEOUT_MS });
      if (!hasCaughtUp()) this.longestMs[operation] = Infinity;
    }));
  }

  /** Kills the process group, since a wrapper may have forked. */
  [Symbol.dispose](): void {
    if (this.#child.exitCode === null) Deno.kill(-this.#child.pid!, "SIGKILL");
  }

  #note(line: string): void {
    const [kind, partition, value, ...reason] = line.split(" ");
    if (kind === "error") return void this.errors.push(line);
    if (kind === "fail") this.failures.push(reason.join(" "));
    if (kind === "write") this.written.push(`${partition} ${value}`);
    const operation = kind === "read" ? "read" : "write";
    const createdMs = Number(value);
    if (!(createdMs > this.#latestMs[operation][Number(partition)])) return;
    if (kind !== "fail") this.#latestMs[operation][Number(partition)] = createdMs;
    this.longestMs[operation] = Math.max(this.longestMs[operation], Date.now() - createdMs);
  }
}
