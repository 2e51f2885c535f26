/** Which test files each command runs, with which seeds, and in which order. */

import { readdirSync } from "node:fs";
import type { Job } from "./job.ts";

/** `full` is `quick` and `rest`. */
export type Tier = "quick" | "rest" | "full" | "soak";

/** The suites that need only Deno. Every other folder of tests/ belongs to the rest. */
const QUICK_SUITES = ["unit", "conformance", "broker", "simulation", "smoke"];

/** This simulation runs in real time. At the lowest priority it would wait for all other tests, and then run alone. */
const BACKUP_MODEL = "tests/simulation/backup/backup_model_test.ts";

/** Files of those suites that belong to the rest, so that the quick tier takes under five minutes on two cores. */
const SLOW_FILES = [
  BACKUP_MODEL,
  "tests/simulation/cluster/admin_crash_test.ts",
  "tests/simulation/storage/compaction_crash_test.ts",
  "tests/simulation/storage/folder_move_crash_test.ts",
  "tests/broker/flawed_volume_test.ts",
  "tests/broker/group_limits_test.ts",
];

const CLUSTER_SWARM = "tests/simulation/cluster/cluster_swarm_test.ts";

/** In these suites, the files under one folder, such as tests/unit/storage, share a process. */
const BATCHED_SUITES = ["unit", "broker", "simulation"];

/** Files of those suites that are long, use hooks such as `beforeAll`, or measure or change their whole process. */
export const UNBATCHED = [
  ...SLOW_FILES,
  CLUSTER_SWARM,
  "tests/broker/volume_test.ts",
  "tests/broker/large_batches_test.ts",
  "tests/broker/quotas_test.ts",
  "tests/broker/hung_volume_memory_test.ts",
  // Their commands with `--data` make the real disk keep the owner of that folder from then on.
  "tests/broker/admin_transactions_test.ts",
  "tests/broker/authorization_test.ts",
];

/** The quick tier runs round 0 of each test's seeds. The rest continues some simulations. */
const FURTHER_ROUNDS = [
  CLUSTER_SWARM,
  "tests/simulation/storage/storage_swarm_test.ts",
  "tests/simulation/storage/storage_damage_test.ts",
  "tests/simulation/storage/compaction_test.ts",
  "tests/simulation/transactions/transactions_cluster_test.ts",
].map((file) => jobOf(file, rounds(1, 1)));

/** These start first, in this order, so that no long file runs alone at the end. */
export const LONGEST = [
  CLUSTER_SWARM,
  "tests/simulation/cluster",
  "tests/simulation/storage",
  "tests/simulation/transactions",
  "tests/nfs",
  "tests/nodes",
  "tests/clients/transactions_test.ts",
  "tests/kubernetes/operator_test.ts",
  "tests/backup",
  "tests/oracle",
  "tests/kubernetes",
  "tests/package",
  "tests/cluster",
  "tests/clients",
  "tests/console",
  "tests/authentication",
  "tests/binary",
  "tests/fuzz",
  "tests/system",
  "tests/broker/group_limits_test.ts",
  "tests/broker/flawed_volume_test.ts",
  BACKUP_MODEL,
  "tests/smoke",
  "tests/broker",
  "tests/unit/cli",
  "tests/unit/storage",
  "tests/unit/broker",
  "tests/unit/kubernetes",
];

/** Returns the jobs of a tier, longest first. With `paths`, returns the files under them, whatever their suite. */
export function planJobs(tier: Tier, paths: readonly string[] = []): Job[] {
  const files = readdirSync("tests", { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith("_test.ts")).map((name) => `tests/${name}`).sort();
  const unknown = paths.find((path) => !files.some((file) => isUnder(file, path)));
  if (unknown !== undefined) throw new Error(`${unknown} has no tests`);
  const isChosen = ({ file }: Job) =>
    paths.length > 0 ? paths.some((path) => isUnder(file, path)) : tier !== "quick" || isQuick(file);
  return jobsOf(tier, files).filter(isChosen).sort((a, b) => rankOf(a.file) - rankOf(b.file));
}

/** Groups the jobs that share a process, in the order of each group's first job. */
export function batchesOf(jobs: readonly Job[]): Job[][] {
  const batches = Map.groupBy(jobs, (job) => {
    const { file, environment } = job;
    const hasMoreSeeds = Object.keys(environment).length > 0;
    if (hasMoreSeeds || !BATCHED_SUITES.includes(suiteOf(file)) || UNBATCHED.includes(file)) return job;
    return file.split("/").slice(0, -1).slice(0, 3).join("/");
  });
  return [...batches.values()];
}

/** Returns the folder of tests/ that holds a file. */
export function suiteOf(file: string): string {
  return file.split("/")[1];
}

function jobsOf(tier: Tier, files: readonly string[]): Job[] {
  switch (tier) {
    case "quick":
      return files.map((file) => jobOf(file));
    case "rest":
      return jobsOf("full", files.filter((file) => !isQuick(file)));
    case "full":
      return [...FURTHER_ROUNDS, ...jobsOf("quick", files)];
    case "soak": {
      const first = Math.floor(Math.random() * 1e6);
      const longer = {
        ...rounds(first, 10),
        KAAS_TEST_FUZZ_SECONDS: "120",
        KAAS_TEST_VERSIONS: "all",
        KAAS_TEST_NFS: "all",
        KAAS_TEST_NODES: ".",
        KAAS_TEST_CONTAINERS: "all",
      };
      return [jobOf(CLUSTER_SWARM, rounds(first + 10, 40)), ...files.map((file) => jobOf(file, longer))];
    }
  }
}

function jobOf(file: string, environment = {}): Job {
  return { file, environment, isBackground: suiteOf(file) === "simulation" && file !== BACKUP_MODEL };
}

/** See `tests/support/seeds.ts`. */
function rounds(first: number, count: number) {
  return { KAAS_TEST_ROUNDS: `${first}-${first + count - 1}` };
}

function rankOf(file: string): number {
  const rank = LONGEST.findIndex((path) => isUnder(file, path));
  return rank >= 0 ? rank : LONGEST.length;
}

function isQuick(file: string): boolean {
  return QUICK_SUITES.includes(suiteOf(file)) && !SLOW_FILES.includes(file);
}

function isUnder(file: string, path: string): boolean {
  return `${file}/`.startsWith(`${path}/`);
}
