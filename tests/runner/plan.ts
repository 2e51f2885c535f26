/** Which test files each task runs, with which seeds, and in which order. CONTRIBUTING.md describes the suites. */

import { importsOf, readSource, sourceFiles } from "../support/source/source_files.ts";
import { CI_FILES, CI_FILTERS, LONG_JOBS } from "./durations.ts";
import type { Job } from "./job.ts";

export type Tier = "quick" | "ci" | "full" | "release" | "soak";

/** The labs that are part of `full`. */
const ESSENTIAL_LABS = ["tests/labs/nfs/essentials_test.ts", "tests/labs/suites/apache_kafka/essentials_test.ts"];

/** Takes over an hour, so it runs only if it is named. */
export const ALL_OF_APACHE_KAFKA = "tests/labs/suites/apache_kafka/all_test.ts";

/** Quick files that are long, use hooks such as `beforeAll`, or measure or change their whole process. */
export const UNBATCHED = [
  "tests/quick/cli/first_day_test.ts",
  "tests/quick/cluster/kafkajs_test.ts",
  "tests/quick/volume/disk/contract_test.ts",
  "tests/quick/wire/quotas_test.ts",
  // Their commands with `--data` make the real disk keep the owner of that folder from then on.
  "tests/quick/wire/admin_transactions_test.ts",
  "tests/quick/wire/authorization_test.ts",
];

/** These run with Deno's leak check. */
export const LEAK_CHECKED = ["tests/quick/storage", "tests/quick/volume", "tests/quick/broker"];

/** `quick` runs round 0 of each test's seeds. `full` also runs round 1 of these simulations. */
export const SECOND_ROUND = [
  "tests/quick/storage/simulation/storage_swarm_test.ts",
  "tests/quick/storage/simulation/storage_damage_test.ts",
  "tests/quick/storage/simulation/compaction_test.ts",
  "tests/quick/coordinator/simulation/transactions/transactions_cluster_test.ts",
];

/** At its full size this test takes an hour, and little CPU time. `soak` runs it once, beside its rounds. */
export const LONG_USE = "tests/slow/limits/long_use_test.ts";

/**
 * The first two labs simulate whole machines, which would miss their deadlines if other tests took the CPU. The third may
 * bundle with the Deno in `DENO`, and up to Deno 2.9.4 the bundler can deadlock on a busy machine. The fourth
 * runs the whole quick suite.
 */
const RUN_ALONE = ["tests/labs/nfs", "tests/labs/nodes", "tests/labs/containers", "tests/labs/windows"];

/** About three times as long as the longest job takes on two busy cores. */
const LIMIT_MINUTES = 15;
/** For jobs at their full size, and for simulations that wait for a core while the slow suites run. */
const LONG_LIMIT_MINUTES = 60;

/** Returns the jobs of a tier, longest first. With `paths`, returns the files under them, whatever their suite. */
export function planJobs(tier: Tier, paths: readonly string[] = []): Job[] {
  const files = sourceFiles("tests").filter((file) => file.endsWith("_test.ts"));
  const unknown = paths.find((path) => !files.some((file) => isUnder(file, path)));
  if (unknown !== undefined) throw new Error(`${unknown} has no tests`);
  const isChosen = (file: string) => {
    if (file === ALL_OF_APACHE_KAFKA) return paths.includes(file);
    return paths.length > 0 ? paths.some((path) => isUnder(file, path)) : isIn(tier, file);
  };
  // The longest start first, so that no long file runs alone at the end.
  return files.filter(isChosen).sort((a, b) => secondsOf(tier, b) - secondsOf(tier, a)).flatMap((file) =>
    jobsOf(tier, file)
  );
}

/** Groups the jobs that share a process, in the order of each group's first job. */
export function batchesOf(jobs: readonly Job[]): Job[][] {
  const batches = Map.groupBy(jobs, (job) => {
    const { file, environment, isBackground } = job;
    const hasOwnEnvironment = Object.keys(environment).length > 0;
    if (hasOwnEnvironment || suiteOf(file) !== "quick" || UNBATCHED.includes(file)) return job;
    const folder = file.split("/")[2];
    return isBackground ? `${folder}/simulation` : folder;
  });
  return [...batches.values()];
}

/** Whether `release` runs a file after the others, and alone. */
export function needsAllCores(file: string): boolean {
  return RUN_ALONE.some((path) => isUnder(file, path));
}

/** Returns the folder of tests/ that holds a file. */
export function suiteOf(file: string): string {
  return file.split("/")[1];
}

function isIn(tier: Tier, file: string): boolean {
  switch (tier) {
    case "quick":
      return suiteOf(file) === "quick";
    case "ci":
      return file in CI_FILES;
    case "full":
      return suiteOf(file) !== "labs" || ESSENTIAL_LABS.includes(file);
    case "release":
      return !isIn("full", file) || (hasSizes(file) && file !== LONG_USE);
    case "soak":
      return imports(file, "tests/support/seeds.ts") || file === LONG_USE;
  }
}

function jobsOf(tier: Tier, file: string): Job[] {
  const isBackground = file.includes("/simulation/");
  const isLong = tier === "release" || tier === "soak" || (tier !== "quick" && isBackground);
  const job = (environment = {}): Job => ({
    file,
    environment,
    isBackground,
    checksLeaks: LEAK_CHECKED.some((path) => isUnder(file, path)),
    limitMinutes: isLong ? LONG_LIMIT_MINUTES : LIMIT_MINUTES,
  });
  if (file === ALL_OF_APACHE_KAFKA) return [{ ...job({ KAAS_TEST_CLIENTS: "required" }), limitMinutes: 12 * 60 }];
  switch (tier) {
    case "quick":
      return [job()];
    case "ci":
      return [{ ...job(), filter: CI_FILTERS[file] }];
    case "full":
      return SECOND_ROUND.includes(file) ? [job({ KAAS_TEST_ROUNDS: "1" }), job()] : [job()];
    case "release":
      if (file === LONG_USE) return [job()];
      return [{
        ...job({ KAAS_TEST_SIZE: "full", KAAS_TEST_CLIENTS: "required" }),
        filter: hasSizes(file) ? "(full size)" : undefined,
      }];
    case "soak":
      if (file === LONG_USE) return [{ ...job({ KAAS_TEST_SIZE: "full" }), limitMinutes: 120 }];
      return [job({ KAAS_TEST_ROUNDS: `${Math.floor(Math.random() * 1e6)}`, KAAS_TEST_FUZZ_SECONDS: "120" })];
  }
}

function hasSizes(file: string): boolean {
  return imports(file, "tests/support/full_size.ts");
}

/** Whether a file imports `module`, itself or through helpers outside tests/support. */
function imports(file: string, module: string): boolean {
  const reached = new Set([file]);
  for (const path of reached) {
    if (!isUnder(path, "tests") || isUnder(path, "tests/support")) continue;
    for (const { target } of importsOf(path, readSource(path))) reached.add(target);
  }
  return reached.has(module);
}

function secondsOf(tier: Tier, file: string): number {
  const whole = Object.entries(LONG_JOBS).find(([path]) => isUnder(file, path))?.[1];
  return (tier === "ci" ? CI_FILES[file] ?? whole : whole ?? CI_FILES[file]) ?? 0;
}

function isUnder(file: string, path: string): boolean {
  return `${file}/`.startsWith(`${path}/`);
}
