/**
 * `kaas admin inspect-partition` as a process of its own, with the rights of its task.
 *
 * That it opens no segment and no index is proved twice: by what /proc shows of its descriptors while it runs, and, with
 * strace, by every open that it asks the kernel for. In both proofs `--verify` is the counter-check: it opens the
 * very same files, and must be caught at it.
 */

import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { until } from "../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { fillLong, output, stem, withPartition } from "../../support/volumes/inspected_partition.ts";

const hasStrace = isAvailable("strace", succeeds("strace", "-qq", "-o", "/dev/null", "true"));
const names = [".log", ".index", ".timeindex"].map((suffix) => `${stem}${suffix}`);

/** The command line of the `admin` task. */
function adminCommand(data: string, ...flags: string[]): string[] {
  return [
    Deno.execPath(),
    ...denoArguments("admin"),
    "inspect-partition",
    "orders/3",
    "--data",
    data,
    "--json",
    ...flags,
  ];
}

/** Files that the command had open whenever /proc was looked at, from its start to its end. */
function opensSeenInProc(data: string, ...flags: string[]): Promise<string> {
  const look = "while kill -0 $! 2>/dev/null; do readlink /proc/$!/fd/* 2>/dev/null; done | sort -u";
  return output("bash", ["-c", `"$@" >/dev/null & ${look}; wait`, "bash", ...adminCommand(data, ...flags)]);
}

/** Paths that the command asked the kernel to open, threads included. */
async function opensAskedFor(data: string, ...flags: string[]): Promise<string> {
  const trace = `${data}/trace`;
  await output("strace", [
    "-f",
    "-qq",
    "-e",
    "trace=open,openat,openat2",
    "-o",
    trace,
    ...adminCommand(data, ...flags),
  ]);
  const text = await Deno.readTextFile(trace);
  await Deno.remove(trace);
  return text;
}

Deno.test("While it runs, /proc shows no segment and no index among the files that inspect-partition has open", async () => {
  await withPartition(fillLong, async (data) => {
    const plain = await opensSeenInProc(data);
    assert.match(plain, /^pipe:/m);
    assert.doesNotMatch(plain, /\.(log|index|timeindex)$/m);
    // Sampling can miss the segment on a busy machine.
    await until(async () => (await opensSeenInProc(data, "--verify")).includes(`${stem}.log`), "an open segment");
  });
});

Deno.test("inspect-partition asks the kernel to open no segment and no index", { ignore: !hasStrace }, async () => {
  await withPartition(fillLong, async (data) => {
    const plain = await opensAskedFor(data);
    assert.match(plain, /orders\/3\/manifest\.json/);
    for (const name of names) assert.equal(plain.includes(name), false, name);
    assert.equal((await opensAskedFor(data, "--verify")).includes(`${stem}.log`), true);
  });
});
