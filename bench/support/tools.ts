/** Access to the programs in `bench/tools/`, and small helpers for measuring. */

import { fileURLToPath } from "node:url";
import { kafkaLauncher } from "../../tests/support/processes/broker_process.ts";
import { KAFKA_TOOLS, requireTools } from "../../tests/support/processes/required_tools.ts";

const toolsFolder = fileURLToPath(new URL("../tools/", import.meta.url));

/** Commands and paths, all absolute. */
export interface Tools {
  /** Starts and stops Apache Kafka. */
  readonly kafka: string;
  /** The built load generator. */
  readonly kload: string;
}

/** Builds the load generator. Exits if a program that the tools need is missing. */
export async function findTools(): Promise<Tools> {
  requireTools("bench", ["go", ...KAFKA_TOOLS]);
  const cache = Deno.env.get("XDG_CACHE_HOME") || `${Deno.env.get("HOME")}/.cache`;
  await Deno.mkdir(`${cache}/kaas-bench`, { recursive: true });
  const kload = `${cache}/kaas-bench/kload`;
  await output("go", ["build", "-buildvcs=false", "-o", kload, "."], { cwd: `${toolsFolder}kload` });
  return { kafka: kafkaLauncher, kload };
}

/** What a command writes to stdout; its stderr is passed on. @throws where it fails, unless `mayFail` */
export async function output(
  command: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly mayFail?: boolean } = {},
): Promise<string> {
  const { success, code, stdout } = await new Deno.Command(command, {
    args: [...args],
    cwd: options.cwd,
    stdin: "null",
    stdout: "piped",
    stderr: "inherit",
  }).output();
  if (!success && !options.mayFail) throw new Error(`${command} ${args.join(" ")} ended with ${code}`);
  return new TextDecoder().decode(stdout);
}

/** Middle of some numbers; NaN of none. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/** CPU time so far of a process with all its threads, or of the thread `PID/task/TID`. */
export function cpuSeconds(pid: number | string): number {
  const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ")[1].split(" ");
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** More than a round of all loads writes. */
const TOUCHED_BYTES = 10 * 2 ** 30;

/**
 * On a virtual machine, memory that the page cache takes for the first time may have to be fetched from the host, which
 * costs whoever writes then several times what the write itself does. So what the runs will need is taken before.
 */
export async function touchMemory(folder: string, wantedBytes = TOUCHED_BYTES): Promise<void> {
  const path = `${folder}/touched`;
  const piece = new Uint8Array(8 << 20).fill(1);
  const bytes = Math.min(wantedBytes, Deno.systemMemoryInfo().available / 2);
  const file = await Deno.create(path);
  for (let written = 0; written < bytes; written += piece.length) file.writeSync(piece);
  file.close();
  await Deno.remove(path);
}

/** Runs a scenario of the load generator that keeps its topics. See {@link runKload}. */
export function kload(tools: Tools, brokers: string, scenario: string, timeoutSeconds = 170) {
  return runKload(tools, `${scenario} --brokers ${brokers} --timeout ${timeoutSeconds}s --keep`);
}

/** Runs the load generator, and returns its JSON line. @throws if a client saw an error */
export async function runKload(tools: Tools, args: string) {
  const line = await output(tools.kload, args.split(" "), { mayFail: true });
  const result = JSON.parse(line);
  if (!result.ok) throw new Error(`kload failed: ${line}`);
  return result;
}

/** Returns how long `work` takes. */
export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return Math.round(performance.now() - startMs) / 1000;
}

/** Returns the start of a command whose syncs take `ms` longer. Builds a library in `folder`, with a C compiler. */
export async function slowSyncs(folder: string, ms: number): Promise<string[]> {
  const library = `${folder}/slow_sync_${ms}.so`;
  await output("cc", ["-O2", "-shared", "-fPIC", "-o", library, `${toolsFolder}slow_sync.c`]);
  return ["env", `LD_PRELOAD=${library}`, `SLOW_SYNC_MS=${ms}`];
}

/** Returns a shell script that drops the segments of kaas's topic `t` from the page cache. */
export function evictScript(dataFolder: string): string {
  return `for file in '${dataFolder}'/t/*/*.log; do dd if="$file" iflag=nocache count=0 status=none; done`;
}
