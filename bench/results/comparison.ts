/** Runs loads of kload against several clusters in turn, each of them warm. */

import { bootstrapOf, type MeasuredBroker } from "../support/brokers.ts";
import { cpuSeconds, output, runKload, type Tools } from "../support/tools.ts";
import { warmUp } from "../support/warm_up.ts";
import type { Figure } from "./figures.ts";
import { Rows } from "./rows.ts";

const SAMPLE_MS = 100;

export interface Load {
  /** The arguments of kload. */
  readonly scenario: string;
  /** Added to them once the brokers are warm. */
  readonly whenWarm?: string;
  /** Set where the number of partitions is the subject. */
  readonly partitions?: number;
  /** `path` leads into kload's result, or is `cpu_s_per_gb` or `peak_rss_mb`. The first figure decides the warm-up. */
  readonly figures: readonly (readonly [name: string, unit: string, path: string])[];
}

export interface Comparison {
  readonly tools: Tools;
  /** By the heading of their column. */
  readonly clusters: Readonly<Record<string, readonly MeasuredBroker[]>>;
  readonly loads: readonly Load[];
  /** Default: 3. */
  readonly rounds?: number;
  /** Only shows that the loads run: once, shortened, and without a warm-up. */
  readonly isSmall?: boolean;
  readonly rows?: Rows;
}

/** Returns the figures of all loads. @throws {Error} if a client saw an error */
export async function compare(
  { tools, clusters, loads, rounds = 3, isSmall = false, rows = new Rows() }: Comparison,
): Promise<Figure[]> {
  for (const { scenario, whenWarm, partitions, figures } of loads) {
    const rowOf = ([name, unit]: Load["figures"][number]) => ({ name, unit, ...partitions && { partitions } });
    for (const [column, members] of isSmall ? [] : Object.entries(clusters)) {
      console.error(`${column}: ${scenario}`);
      const [, unit, path] = figures[0];
      const round = async () => valueAt(await run(tools, members, scenario), path);
      rows.addWarmUp(column, rowOf(figures[0]), await warmUp({ members, unit, round }));
    }
    const measured = whenWarm ? `${scenario} ${whenWarm}` : scenario;
    for (let round = 0; round < (isSmall ? 1 : rounds); round++) {
      for (const [column, members] of Object.entries(clusters)) {
        const result = await run(tools, members, isSmall ? shortened(measured) : measured);
        for (const figure of figures) rows.add(column, rowOf(figure), valueAt(result, figure[2]));
      }
    }
  }
  return rows.all;
}

function shortened(scenario: string): string {
  return scenario.replace(/(--records \d+)00/, "$1").replace(/--duration \w+/g, "--duration 300ms");
}

function valueAt(result: object, path: string): number {
  return Number(path.split(".").reduce((part, key) => Reflect.get(part, key), result));
}

/** Returns kload's result, with the brokers' CPU time in its measured part, and their peak memory. */
async function run(tools: Tools, members: readonly MeasuredBroker[], scenario: string): Promise<object> {
  // No run pays for the dirty pages of the run before it.
  await output("sync", []);
  for (const { pid } of members) resetPeakMemory(pid);
  const sample = () => ({ at: Date.now() / 1000, cpu: members.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0) });
  const samples = [sample()];
  const timer = setInterval(() => samples.push(sample()), SAMPLE_MS);
  // A topic has a copy on each broker. kaas accepts that factor, and keeps one copy.
  const flags = `--brokers ${bootstrapOf(members)} --replication ${members.length}`;
  const result = await runKload(tools, `${scenario} ${flags}`).finally(() => clearInterval(timer));
  samples.push(sample());
  const cpuAt = (seconds: number) => {
    const next = samples.findIndex(({ at }) => at > seconds);
    const [from, to] = samples.slice(next - 1);
    return from.cpu + (to.cpu - from.cpu) * (seconds - from.at) / (to.at - from.at);
  };
  return {
    ...result,
    cpu_s_per_gb: (cpuAt(result.end) - cpuAt(result.start)) / (result.bytes / 1e9),
    peak_rss_mb: members.reduce((sum, { pid }) => sum + peakMemoryMb(pid), 0),
  };
}

/** See `clear_refs` in proc(5). */
function resetPeakMemory(pid: number): void {
  Deno.writeTextFileSync(`/proc/${pid}/clear_refs`, "5");
}

function peakMemoryMb(pid: number): number {
  return Number(/VmHWM:\s+(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) * 1024 / 1e6;
}
