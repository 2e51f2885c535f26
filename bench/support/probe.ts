/**
 * Measures how long real clients wait. A probe is a program in `bench/tools/probes/` with the arguments
 * `BOOTSTRAP NAME [SETTING=VALUE…]`. Every 200 ms it writes a record to each of the 12 partitions of the topic NAME,
 * idempotently, and it reads them in the group NAME. For each record it prints `write|read PARTITION TIMESTAMP`. It
 * exits if a write fails. Unlike the clients of the tests, it keeps its library's timeouts.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { installedFolder } from "../../tests/support/clients/toolchain.ts";
import { until } from "../../tests/support/processes/broker_process.ts";
import { output } from "./tools.ts";

const sources = fileURLToPath(new URL("../tools/probes", import.meta.url));
const PARTITIONS = 12;
const TIMEOUT_MS = 300_000;

/** Builds the probes in `folder`. Returns their commands by client, and that of `prepare`. */
export async function buildProbes(folder: string) {
  const classPath = `${installedFolder("kafka-clients-4.4")}/libs/*:${folder}`;
  const python = `${installedFolder("confluent")}/bin/python`;
  await output("javac", ["-cp", classPath, "-d", folder, `${sources}/Probe.java`]);
  await output("go", ["build", "-buildvcs=false", "-o", folder, "./..."], { cwd: sources });
  return {
    prepare: [`${folder}/prepare`],
    Java: ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath, "Probe"],
    librdkafka: [python, `${sources}/probe.py`],
    "franz-go": [`${folder}/probe`],
  };
}

/** A running probe. */
export class Probe {
  /** The longest times from the creation of a record until it was acknowledged, and until it was first read. */
  longestMs = { write: 0, read: 0 };
  /** By operation and partition. */
  readonly #latestTimestamps = new Map<string, number>();
  readonly #child: ChildProcess;

  constructor([program, ...args]: readonly string[]) {
    this.#child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"], detached: true });
    createInterface({ input: this.#child.stdout! }).on("line", (line) => this.#note(line));
  }

  /** Waits until all records created so far are acknowledged and read. @throws if the probe has exited */
  catchUp(): Promise<void> {
    const nowMs = Date.now();
    const command = this.#child.spawnargs.join(" ");
    const hasCaughtUp = () => {
      if (this.#child.exitCode !== null) throw new Error(`${command} has exited`);
      return [...this.#latestTimestamps.values()].filter((ms) => ms > nowMs).length === 2 * PARTITIONS;
    };
    return until(hasCaughtUp, command, TIMEOUT_MS);
  }

  forgetWaits(): void {
    this.longestMs = { write: 0, read: 0 };
  }

  /** Kills the process group, since a wrapper may have forked. */
  stop(): void {
    if (this.#child.exitCode === null) Deno.kill(-this.#child.pid!, "SIGKILL");
  }

  #note(line: string): void {
    const [operation, partition, timestamp] = line.split(" ") as ["write" | "read", string, string];
    const key = `${operation} ${partition}`;
    const createdMs = Number(timestamp);
    if (createdMs <= (this.#latestTimestamps.get(key) ?? 0)) return;
    this.#latestTimestamps.set(key, createdMs);
    this.longestMs[operation] = Math.max(this.longestMs[operation], Date.now() - createdMs);
  }
}
