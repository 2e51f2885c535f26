/** Which test files each task runs, with which seeds, and in which order. CONTRIBUTING.md describes the suites. */

import { importsOf, readSource, sourceFiles } from "../support/source/source_files.ts";
import type { Job } from "./job.ts";

/** `full` is `quick` and `rest`. */
export type Tier = "quick" | "rest" | "full" | "release" | "soak";

/** The one lab that is also part of `full`, with fewer cases. */
const DEFAULT_NFS = "tests/labs/nfs/default_mount_test.ts";

/** Quick files that are long, use hooks such as `beforeAll`, or measure or change their whole process. */
export const UNBATCHED = [
  "tests/quick/cluster/kafkajs_test.ts",
  "tests/quick/volume/disk/contract_test.ts",
  "tests/quick/wire/quotas_test.ts",
  // Their commands with `--data` make the real disk keep the owner of that folder from then on.
  "tests/quick/wire/admin_transactions_test.ts",
  "tests/quick/wire/authorization_test.ts",
];

/** These run with Deno's leak check. */
export const LEAK_CHECKED = ["tests/quick/storage", "tests/quick/volume", "tests/quick/broker"];

/** The quick tier runs round 0 of each test's seeds. The rest runs round 1 of these simulations. */
export const SECOND_ROUND = [
  "tests/quick/storage/simulation/storage_swarm_test.ts",
  "tests/quick/storage/simulation/storage_damage_test.ts",
  "tests/quick/storage/simulation/compaction_test.ts",
  "tests/quick/coordinator/simulation/transactions/transactions_cluster_test.ts",
];

/** At its full size this test takes an hour, and little CPU time, so no other test waits for its end. */
export const LONG_USE = "tests/slow/limits/long_use_test.ts";

/** These labs simulate whole machines, which would miss their deadlines if other tests took the CPU. */
const LABS_OF_MACHINES = ["tests/labs/nfs", "tests/labs/nodes"];

/** These start first, in this order, so that no long file runs alone at the end. */
export const LONGEST = [
  "tests/slow/cluster/simulation",
  "tests/quick/cluster/simulation",
  "tests/quick/storage/simulation",
  "tests/quick/coordinator/simulation/transactions",
  "tests/labs/nfs/other_mounts_test.ts",
  "tests/labs",
  "tests/clients/coordinator/transactions_test.ts",
  "tests/kubernetes/operator_test.ts",
  "tests/clients/backup",
  "tests/slow/backup",
  "tests/clients/protocol",
  "tests/kubernetes",
  "tests/clients/packaging",
  "tests/slow/cluster",
  "tests/clients",
  "tests/slow/limits",
  "tests/slow",
  "tests/quick/cluster/kafkajs_test.ts",
  "tests/quick/wire",
  "tests/quick/cli",
  "tests/quick/storage",
  "tests/quick/broker",
  "tests/quick/kubernetes",
];

/** Returns the jobs of a tier, longest first. With `paths`, returns the files under them, whatever their suite. */
export function planJobs(tier: Tier, paths: readonly string[] = []): Job[] {
  const files = sourceFiles("tests").filter((file) => file.endsWith("_test.ts"));
  const unknown = paths.find((path) => !files.some((file) => isUnder(file, path)));
  if (unknown !== undefined) throw new Error(`${unknown} has no tests`);
  const isChosen = (file: string) => paths.length > 0 ? paths.some((path) => isUnder(file, path)) : isIn(tier, file);
  return files.filter(isChosen).flatMap((file) => jobsOf(tier, file)).sort((a, b) => rankOf(a.file) - rankOf(b.file));
}

/** Groups the jobs that share a process, in the order of each group's first job. */
export function batchesOf(jobs: readonly Job[]): Job[][] {
  const batches = Map.groupBy(jobs, (job) => {
    const { file, environment, isBackground } = job;
    const hasOwnEnvironment = Object.keys(environment).length > 0;
    if (hasOwnEnvironment || suiteOf(file) !== "quick" || UNBATCHED.includes(file)) return job;
    const folders = file.split("/").slice(0, -1);
    return (isBackground ? folders : folders.slice(0, 3)).join("/");
  });
  return [...batches.values()];
}

/** Whether `release` runs a file after the others, and alone. */
export function needsAllCores(file: string): boolean {
  return LABS_OF_MACHINES.some((path) => isUnder(file, path));
}

/** Returns the folder of tests/ that holds a file. */
export function suiteOf(file: string): string {
  return file.split("/")[1];
}

function isIn(tier: Tier, file: string): boolean {
  switch (tier) {
    case "quick":
      return suiteOf(file) === "quick";
    case "rest":
    case "full":
      return suiteOf(file) !== "labs" || file === DEFAULT_NFS;
    case "release":
      return !isIn("full", file) || imports(file, "tests/support/full_size.ts");
    case "soak":
      return imports(file, "tests/support/seeds.ts");
  }
}

function jobsOf(tier: Tier, file: string): Job[] {
  const job = (environment = {}): Job => ({
    file,
    environment,
    isBackground: file.includes("/simulation/"),
    checksLeaks: LEAK_CHECKED.some((path) => isUnder(file, path)),
  });
  const secondRound = SECOND_ROUND.includes(file) ? [job({ KAAS_TEST_ROUNDS: "1" })] : [];
  switch (tier) {
    case "quick":
      return [job()];
    case "rest":
      return suiteOf(file) === "quick" ? secondRound : [job()];
    case "full":
      return [...secondRound, job()];
    case "release":
      return [job({ KAAS_TEST_SIZE: "full" })];
    case "soak":
      return [job({ KAAS_TEST_ROUNDS: `${Math.floor(Math.random() * 1e6)}`, KAAS_TEST_FUZZ_SECONDS: "120" })];
  }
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

function rankOf(file: string): number {
  const rank = LONGEST.findIndex((path) => isUnder(file, path));
  return rank >= 0 ? rank : LONGEST.length;
}

function isUnder(file: string, path: string): boolean {
  return `${file}/`.startsWith(`${path}/`);
}
