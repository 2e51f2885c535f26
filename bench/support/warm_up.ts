/**
 * Warms brokers up until they stop improving. A fixed number of rounds does not do: a JVM needs from a few to dozens,
 * depending on the load, and stays on one level for several rounds while its compiler works on the next.
 */

import { cpuSeconds, median } from "./tools.ts";

/** The latest rounds are compared with as many before them. */
const WINDOW = 5;
/** A smaller gain from one window to the next counts as noise. */
const MIN_GAIN = 1.05;
/** A warm JVM spends less than this share of its CPU time on compiling. */
const MAX_COMPILING = 0.05;
const MAX_ROUNDS = 100;

/** One entry for each round. */
export interface WarmUp {
  readonly values: number[];
  /** Of all brokers together. */
  readonly cpuSeconds: number[];
}

/** Returns whether more is better for a figure of this unit. */
export function isRate(unit: string): boolean {
  return unit.endsWith("/s");
}

/**
 * Repeats a round until neither its figure nor the brokers' CPU time improves, and the JVMs have all but stopped compiling.
 * @param round runs the load that will be measured, and resolves to its figure
 * @throws {Error} if the brokers do not settle
 */
export async function warmUp(
  { members, unit, round }: { members: readonly { pid: number }[]; unit: string; round: () => Promise<number> },
): Promise<WarmUp> {
  const total = (of: (pid: number) => number) => members.reduce((sum, { pid }) => sum + of(pid), 0);
  const rounds: Round[] = [];
  while (!isWarm(rounds, unit)) {
    if (rounds.length === MAX_ROUNDS) throw new Error(`the brokers still improve after ${MAX_ROUNDS} rounds`);
    const before = { cpu: total(cpuSeconds), compiling: total(compilingSeconds) };
    const value = await round();
    const cpu = total(cpuSeconds) - before.cpu;
    const compiling = total(compilingSeconds) - before.compiling;
    rounds.push({ value, cpu, compiling });
    console.error(
      `warm-up ${rounds.length}: ${value} ${unit}; CPU ${cpu.toFixed(2)} s, compiling ${compiling.toFixed(2)} s`,
    );
  }
  return {
    values: rounds.map(({ value }) => Number(value.toPrecision(3))),
    cpuSeconds: rounds.map(({ cpu }) => Number(cpu.toFixed(2))),
  };
}

/** `cpu` and `compiling` are CPU seconds. */
export interface Round {
  readonly value: number;
  readonly cpu: number;
  readonly compiling: number;
}

/** Returns whether these rounds, oldest first, end the warm-up. */
export function isWarm(rounds: readonly Round[], unit: string): boolean {
  if (rounds.length < 2 * WINDOW) return false;
  const latest = rounds.slice(-WINDOW);
  const earlier = rounds.slice(-2 * WINDOW, -WINDOW);
  const hasFallen = (cost: (round: Round) => number) => median(earlier.map(cost)) > MIN_GAIN * median(latest.map(cost));
  const isImproving = hasFallen(({ value }) => isRate(unit) ? 1 / value : value) || hasFallen(({ cpu }) => cpu);
  const isCompiling = median(latest.map(({ compiling, cpu }) => compiling / cpu)) > MAX_COMPILING;
  return !isImproving && !isCompiling;
}

/** Returns the CPU time of a JVM's compiler threads so far; 0 for another process. */
function compilingSeconds(pid: number): number {
  let seconds = 0;
  for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
    try {
      const isCompiler = /^C\d Compiler/.test(Deno.readTextFileSync(`/proc/${pid}/task/${name}/comm`));
      if (isCompiler) seconds += cpuSeconds(`${pid}/task/${name}`);
    } catch {
      // The thread has ended.
    }
  }
  return seconds;
}
