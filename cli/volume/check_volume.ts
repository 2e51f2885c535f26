/**
 * `kaas check-volume`: tests whether a volume gives the guarantees that kaas needs, and measures its latency.
 * Safe while brokers run: it works in a temporary folder, which is removed at the end, even after Ctrl-C.
 */

import { Command } from "@commander-js/extra-typings";
import type { MountView } from "../../lib/admin/check_volume/check.ts";
import type { VolumeReport } from "../../lib/admin/check_volume/run.ts";
import { keepAlive, systemClock, within } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { type Column, textTable } from "../../lib/base/text_table.ts";
import { DiskError } from "../../lib/volume/disk/disk.ts";
import { fileSystemOf } from "../../lib/volume/disk/file_system.ts";
import { probeLocks } from "../../lib/volume/disk/machine.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { hostAndPort, integerFrom } from "../admin/cluster_options.ts";
import type { CommandContext, SetExitCode } from "../command_context.ts";
import { exitCode } from "../exit.ts";
import { CLEAR_LINE, type Terminal } from "../terminal.ts";
import { checkFormat } from "./data_folder.ts";

const DEFAULT_SECONDS = 10;
/** The command stops waiting for the volume after this time. A longer run time extends it in proportion. */
const GIVE_UP_SECONDS = 58;

export function checkVolumeCommand(context: CommandContext, endWith: SetExitCode) {
  return new Command("check-volume")
    .description("Test whether a volume meets kaas's requirements, and measure its latency.")
    .argument("<DIR>", "an existing folder on the volume, such as the data folder")
    .option("--second-mount <DIR2>", "the same folder through another mount of the volume, with a cache of its own")
    .option("--peer <HOST:PORT>", "test against another machine, which runs this command with --serve")
    .option("--serve <HOST:PORT>", "act as the peer for one run of check-volume --peer on another machine")
    .option("--seconds <N>", "approximate run time", integerFrom(1), DEFAULT_SECONDS)
    .option("--json", "print one JSON object instead of tables")
    .addHelpText(
      "after",
      `
Without --peer or --second-mount, visibility from other machines is not tested. Linux gives several mounts of
one NFS export a single cache unless they are mounted with nosharecache.
Works in a temporary folder in DIR and removes it. Exits with 1 when the volume must not be used.`,
    )
    .action(async (folder, options) => {
      const { terminal, giveUp } = context;
      const { secondMount } = options;
      const [peer, serve] = (["peer", "serve"] as const).map((flag) =>
        options[flag] === undefined ? undefined : hostAndPort(options[flag], `--${flag}`)
      );
      if ([peer, serve, secondMount].filter(Boolean).length > 1) {
        throw new UsageError(["--peer, --serve and --second-mount are mutually exclusive"]);
      }
      await giveUp("env", ...peer || serve ? [] : ["net"] as const);
      const { connectToPeer, serveAsPeer } = await import("./check_peer.ts");
      if (serve) {
        await deviceOf(folder);
        return await serveAsPeer(plain(folder), serve, () => terminal.err("waiting for check-volume --peer\n"));
      }
      await using view = peer && await connectToPeer(peer);
      const limit = Math.round(GIVE_UP_SECONDS * Math.max(1, options.seconds / DEFAULT_SECONDS));
      const checking = check(context, plain(folder), view ?? (secondMount && plain(secondMount)), options.seconds);
      const report = await keepAlive(within(systemClock, limit * 1000, checking, null));
      if (report === null) {
        throw new CommandFailure(`the volume hangs: no result after ${limit} s; test files may be left in ${folder}`);
      }
      if (options.json === true) {
        terminal.out(`${JSON.stringify(report, null, terminal.outIsTerminal ? 2 : 0)}\n`);
      } else {
        sayText(terminal, report);
      }
      if (report.leftover !== null) terminal.err(`cleanup failed, please remove manually: ${report.leftover}\n`);
      if (!report.usable) endWith(exitCode.failure);
    });
}

/** @param other a peer's view, or the path of a second mount */
async function check(
  { terminal, nextStopSignal }: CommandContext,
  folder: string,
  other: MountView | string | undefined,
  seconds: number,
): Promise<VolumeReport> {
  const device = await deviceOf(folder);
  await checkFormat(folder);
  const second = typeof other === "string"
    ? { disk: realDisk, folder: other, sharesCache: await deviceOf(other) === device }
    : other
    ? { ...other, sharesCache: false }
    : null;
  const { checkVolume, DEFAULT_BOUND_MS, OtherVolumeError } = await import("../../lib/admin/check_volume/run.ts");
  const stop = new AbortController();
  void nextStopSignal().then((signal) => {
    terminal.err(`${signal}: removing test files; a second signal exits immediately\n`);
    stop.abort(new CommandFailure(`stopped by ${signal}`));
  });
  const progress = (name: string) => void (terminal.errIsTerminal && terminal.err(`${CLEAR_LINE}${name}`));
  try {
    return await checkVolume({
      disk: realDisk,
      folder,
      second,
      fileSystem: await fileSystemOf(folder),
      clock: systemClock,
      budgetMs: seconds * 1000,
      boundMs: DEFAULT_BOUND_MS,
      signal: stop.signal,
      // kaas uses locks only between the processes of one machine.
      probeLocks: typeof other === "object" ? (path) => probeLocks(path, path) : probeLocks,
      onBegin: (name) => progress(`${name} …`),
    });
  } catch (error) {
    if (error instanceof OtherVolumeError || error instanceof DiskError) throw new CommandFailure(error.message);
    throw error;
  } finally {
    progress("");
  }
}

/** Returns the device id of a folder. Paths on the same device share a cache. @throws {CommandFailure} */
async function deviceOf(folder: string): Promise<number> {
  let found: Deno.FileInfo;
  try {
    found = await Deno.stat(folder);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) throw new CommandFailure(`there is no folder ${folder}`);
    throw new CommandFailure(`cannot stat ${folder}: ${error instanceof Error ? error.message : error}`);
  }
  if (!found.isDirectory) throw new CommandFailure(`${folder} is not a folder`);
  return found.dev;
}

/** Strips trailing slashes. */
function plain(folder: string): string {
  return folder.replace(/(.)\/+$/, "$1");
}

const left = (title: string): Column => ({ title, align: "left" });
const right = (title: string): Column => ({ title, align: "right" });

function sayText(terminal: Terminal, report: VolumeReport): void {
  const { checks, latencies } = report;
  const ms = (value: number | null) => value === null ? "–" : value.toFixed(value < 10 ? 2 : 1);
  terminal.out(`folder        ${report.folder}\n`);
  terminal.out(`second mount  ${secondMountText(report)}\n\n`);
  terminal.out(textTable(
    [left("check"), left("verdict"), left("finding")],
    checks.map((one) => [one.name, verdictText(one.verdict), one.finding]),
  ));
  if (latencies.length > 0) {
    terminal.out("\n");
    terminal.out(textTable(
      [left("latency, ms"), right("count"), right("p50"), right("p99"), right("max"), left("verdict"), left("finding")],
      latencies.map((one) => [
        one.what,
        String(one.samples),
        ms(one.p50Ms),
        ms(one.p99Ms),
        ms(one.maxMs),
        verdictText(one.verdict),
        one.finding,
      ]),
    ));
  }
  const failed = checks.filter((one) => one.verdict === "fail");
  if (failed.length > 0) {
    terminal.out(`\nconsequences\n${failed.map((one) => `  ${one.name}: ${one.meaning}\n`).join("")}`);
  }
  if (report.advice.length > 0) terminal.out(`\nadvice\n${report.advice.map((text) => `  ${text}\n`).join("")}`);
  terminal.out(`\n${report.verdict}\n`);
}

function secondMountText({ secondMount, twoMounts }: VolumeReport): string {
  if (secondMount === null) return "none given: visibility from other machines is not tested";
  return twoMounts ? secondMount : `${secondMount}, which shares the first mount's cache: it counts as one`;
}

function verdictText(verdict: VolumeReport["checks"][number]["verdict"]): string {
  return verdict === "fail" ? "FAIL" : verdict.replace("-", " ");
}
