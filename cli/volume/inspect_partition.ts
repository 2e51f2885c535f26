/**
 * `kaas inspect-partition`: shows the contents of a partition folder and the steps a takeover would take. Opens
 * .log and index files only with `--verify`. Read-only, and safe while a broker leads the partition.
 */

import { resolve } from "node:path";
import { Command } from "@commander-js/extra-typings";
import { repairAdviceAt } from "../../lib/base/advice.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { errorText, silentLogger } from "../../lib/base/observability/logger.ts";
import { offsetsText } from "../../lib/base/offset_range.ts";
import { sizeText, textTable } from "../../lib/base/text_table.ts";
import { lastAssignment } from "../../lib/cluster/membership/assignment_file.ts";
import { nodeIdOf } from "../../lib/cluster/membership/broker_record.ts";
import { DataFolders } from "../../lib/cluster/topics/data_folders.ts";
import { storedCompaction } from "../../lib/cluster/topics/stored_policy.ts";
import { idFile } from "../../lib/cluster/topics/topic_files.ts";
import { parsePartitionKey, segmentFileName } from "../../lib/partition_state.ts";
import { inspectPartition, type PartitionInspection } from "../../lib/storage/inspection/partition_inspection.ts";
import {
  type FlawedBatch,
  type PartitionVerification,
  verifyPartition,
} from "../../lib/storage/inspection/partition_verification.ts";
import { shownOffsets } from "../../lib/storage/repair/loss_report.ts";
import { DiskError, ignoreDiskError } from "../../lib/volume/disk/disk.ts";
import { DamagedFileError } from "../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import type { CommandContext, SetExitCode } from "../command_context.ts";
import { exitCode } from "../exit.ts";
import { ProgressBar } from "../progress_bar.ts";
import type { Terminal } from "../terminal.ts";
import { checkFormat } from "./data_folder.ts";
import { defaultDataFolder } from "./default_folder.ts";

interface Inspection extends PartitionInspection {
  readonly leader: { readonly nodeId: number; readonly epoch: number } | null;
}

export function inspectPartitionCommand(context: CommandContext, endWith: SetExitCode) {
  return new Command("inspect-partition")
    .description("Show segments, offsets and what a takeover would do, from file names and sizes alone.")
    .argument("<PARTITION>", "TOPIC/PARTITION, such as orders/3, or the path of a partition's folder")
    .option("--data <DIR>", "data folder (default: ./data or ./kaas-data; environment: KAAS_DATA)")
    .option("--verify", "open the segments and the write-ahead log too, and check every batch")
    .option("--json", "print one JSON object instead of tables")
    .addHelpText("after", "\nExits with 1 when --verify finds corruption.")
    .action(async (partition, options) => {
      const { terminal, environment, giveUp } = context;
      const dataFolder = options.data ?? (environment.KAAS_DATA || undefined);
      await giveUp("env", "net", "write");
      try {
        const homeDirectory = await folderOf(partition, dataFolder);
        const leader = await leaderOf(homeDirectory);
        const directory = await directoryOf(homeDirectory);
        const compaction = await storedCompaction(realDisk, resolve(homeDirectory, "../.."));
        const compacts = await compaction(resolve(homeDirectory, ".."));
        const inspection = { ...await inspectPartition(realDisk, directory, compacts), leader };
        const verification = options.verify === true ? await verifyWithProgress(inspection, compacts, terminal) : null;
        if (options.json === true) sayJson(terminal, inspection, verification);
        else sayText(terminal, inspection, verification);
        if (verification !== null && isCorrupt(verification)) endWith(exitCode.failure);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        throw new CommandFailure(errorText(error));
      }
    });
}

/** Resolves the argument to a partition folder: TOPIC/PARTITION in the data folder, or a path. */
async function folderOf(partition: string, dataFolder: string | undefined): Promise<string> {
  const key = parsePartitionKey(partition);
  const candidates: string[] = [];
  if (key !== null && !partition.startsWith("/")) {
    candidates.push(`${dataFolder ?? await defaultDataFolder()}/${key.topic}/${key.partition}`);
  }
  if (dataFolder === undefined || /^\.{0,2}\//.test(partition)) candidates.push(partition.replace(/(.)\/+$/, "$1"));
  for (const folder of candidates) {
    try {
      if ((await realDisk.stat(folder)).isFolder) return folder;
    } catch (error) {
      if (!(error instanceof DiskError) || error.kind !== "not-found") throw error;
    }
  }
  if (candidates.length === 0) {
    throw new UsageError([`${JSON.stringify(partition)} is not accepted, expected TOPIC/PARTITION, such as orders/3`]);
  }
  throw new CommandFailure(`no partition at ${candidates.join(" nor at ")}`);
}

/** Returns whom the assignment names as the leader of the partition at this path; null if it names nobody. */
async function leaderOf(homeDirectory: string): Promise<Inspection["leader"]> {
  const [, home = ".", topic, index] = /^(?:(.*)\/)?([^/]+)\/([^/]+)$/.exec(homeDirectory) ?? [];
  const assignment = await lastAssignment(realDisk, home).catch(ignoreDiskError);
  const entry = assignment?.partitions.find((one) => one.topic === topic && one.partition === Number(index));
  return entry ? { nodeId: nodeIdOf(entry.broker), epoch: entry.epoch } : null;
}

function leaderText({ leader, openUnderEpoch }: Inspection): string {
  const state = openUnderEpoch === null
    ? "nobody has the partition open"
    : `open under epoch ${openUnderEpoch}, unless that broker has died`;
  return leader ? `broker ${leader.nodeId}, epoch ${leader.epoch}; ${state}` : `not assigned; ${state}`;
}

/** Resolves a partition's path in the first data folder to its location, which may be in another data folder. */
async function directoryOf(homeDirectory: string): Promise<string> {
  const match = /^(?:(.*)\/)?([^/]+)\/([^/]+)$/.exec(homeDirectory);
  if (match === null) return homeDirectory;
  const home = match[1] ?? ".";
  const topic = match[2];
  await checkFormat(home);
  try {
    const id = await idFile(realDisk, `${home}/${topic}`).readOrThrow();
    if (id === null) return homeDirectory;
    const folders = await DataFolders.known(realDisk, home, silentLogger);
    return (await folders.locate(homeDirectory, id.topicId)).directory;
  } catch (error) {
    if (!(error instanceof DamagedFileError)) throw error;
    throw new CommandFailure(errorText(error));
  }
}

async function verifyWithProgress(
  inspection: PartitionInspection,
  compacts: boolean,
  terminal: Terminal,
): Promise<PartitionVerification> {
  const bar = new ProgressBar(terminal, systemClock, inspection.liveBytes);
  try {
    return await verifyPartition(
      realDisk,
      inspection,
      (bytes, segment) => bar.advance(bytes, segmentFileName(segment.stem, "log")),
      compacts,
    );
  } finally {
    bar.end();
  }
}

function sayJson(
  terminal: Terminal,
  inspection: PartitionInspection,
  verification: PartitionVerification | null,
): void {
  const all = verification === null ? inspection : { ...inspection, verification };
  terminal.out(`${JSON.stringify(all, null, terminal.outIsTerminal ? 2 : 0)}\n`);
}

function sayText(
  terminal: Terminal,
  inspection: Inspection,
  verification: PartitionVerification | null,
): void {
  const live = inspection.segments.filter((segment) => segment.state !== "dead").length;
  const lines = [
    `folder          ${inspection.folder}`,
    `leader          ${leaderText(inspection)}`,
    `epoch           ${inspection.epoch ?? "none"}`,
    `segments        ${live} live (${sizeText(inspection.liveBytes)}), ${inspection.segments.length - live} dead ` +
    `(${sizeText(inspection.deadBytes)}), ${inspection.foreign.length} unrecognized files`,
    `log start       ${inspection.logStartOffset}`,
    `high watermark  ${highWatermarkText(inspection, verification)}`,
    ...inspection.wal ? [`newest records  may be only in the write-ahead log ${inspection.wal}`] : [],
    "",
  ];
  terminal.out(lines.map((line) => `${line}\n`).join(""));
  terminal.out(segmentTable(inspection));
  saySection(terminal, "unrecognized files", inspection.foreign);
  saySection(terminal, "leftovers", inspection.leftovers);
  saySection(terminal, "not written yet", inspection.unwritten);
  saySection(terminal, "findings", inspection.findings);
  saySection(terminal, "a takeover would", inspection.takeover);
  if (verification !== null) sayVerification(terminal, inspection.folder, verification);
}

/** The manifest is current only after a clean close. */
function highWatermarkText(
  { highWatermark, openUnderEpoch }: Inspection,
  verification: PartitionVerification | null,
): string {
  if (highWatermark !== null && openUnderEpoch === null) return `${highWatermark} (manifest)`;
  if (verification) return `${verification.logEndOffset} (end of the records)`;
  return `${
    highWatermark === null ? "not known" : `at least ${highWatermark}`
  } (manifest); --verify reads the segments`;
}

function segmentTable({ segments }: PartitionInspection): string {
  const left = (title: string) => ({ title, align: "left" as const });
  const right = (title: string) => ({ title, align: "right" as const });
  return textTable(
    [
      left("segment"),
      left("state"),
      right("epoch"),
      right("base"),
      right("end"),
      right("log"),
      right("index"),
      right("timeindex"),
    ],
    segments.map((segment) => [
      segment.stem,
      segment.state,
      String(segment.epoch),
      String(segment.baseOffset),
      segment.endOffset === null ? "–" : String(segment.endOffset),
      String(segment.logBytes),
      segment.indexBytes === null ? "–" : String(segment.indexBytes),
      segment.timeIndexBytes === null ? "–" : String(segment.timeIndexBytes),
    ]),
  );
}

function saySection(terminal: Terminal, title: string, lines: readonly string[]): void {
  if (lines.length === 0) return;
  terminal.out(`\n${title}\n${lines.map((line) => `  ${line}\n`).join("")}`);
}

function sayVerification(terminal: Terminal, folder: string, verification: PartitionVerification): void {
  const { batches, records, walRecords, bytes, logEndOffset, damages, flawedBatches, losses, vanished } = verification;
  const inWal = walRecords > 0 ? ` (${walRecords} of them still in the write-ahead log)` : "";
  saySection(terminal, "verification", [
    `valid: ${batches} batches, ${records} records${inWal}, ${bytes} bytes; the log ends at offset ${logEndOffset}`,
    ...losses.map((loss) => `LOST: ${[offsetsText(shownOffsets(loss)), loss.problem].filter(Boolean).join(": ")}`),
    ...losses.length > 0 ? [`put the right files back, or start a broker and ${repairAdviceAt(folder)}`] : [],
    ...vanished.map((stem) => `${stem} was removed during verification`),
    ...damages.map((damage) =>
      `${damage.isCorruption ? "CORRUPT" : "unfinished write"}: ${damage.segment}.log at byte ${damage.position}, ` +
      `${damage.bytes} bytes, offset ${damage.expectedOffset}: ${damage.reason}`
    ),
    ...flawedBatches.map(flawText),
    isCorrupt(verification) ? "corruption was found" : "no corruption was found",
  ]);
}

function flawText({ segment, position, firstOffset, endOffset, reason }: FlawedBatch): string {
  const what = `${segment}.log at byte ${position}, offsets ${firstOffset} to ${endOffset - 1}: ${reason}`;
  return `MALFORMED: ${what}; to get past it, reset consumers to offset ${endOffset}, ` +
    `or drop everything before that with delete-records --before-offset ${endOffset}`;
}

function isCorrupt({ damages, flawedBatches, losses }: PartitionVerification): boolean {
  return damages.some((damage) => damage.isCorruption) || flawedBatches.length + losses.length > 0;
}
