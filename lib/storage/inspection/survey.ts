/**
 * Finds what a partition's folder lacks now, as its next leader would, but without a fence and without a change. Only a
 * leader knows what the backup and the object store have.
 */

import { basename } from "node:path";
import { intersection, rangeOf } from "../../base/offset_range.ts";
import { LOSS_NAME } from "../../partition_state.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { Fence, LEADER_ROLE } from "../../volume/fence.ts";
import { inheritedLosses } from "../migrations/legacy_losses.ts";
import { examine } from "../repair/examination.ts";
import { type Loss, reportFile } from "../repair/loss_report.ts";
import { earlierLosses } from "../repair/report_update.ts";
import { HandleBudget } from "../segment/handle_budget.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import { doubtsOf, type ExpectedLog, expectedLog } from "../takeover/expected_log.ts";
import { readFolderFacts } from "../takeover/folder_facts.ts";
import { expectedSegment } from "../takeover/found_segment.ts";
import { logNameOf } from "../takeover/listed_segments.ts";
import { readPartitionFolder } from "../takeover/partition_folder.ts";
import { WalReader } from "../wal/wal_reader.ts";
import { type Patch, readWalReplay, type ReplaySource, type WalReplay } from "../wal/wal_replay.ts";

export interface SurveyOptions extends Partial<Pick<ReplaySource, "walReader" | "assignedMs">> {
  /** Whether to read all segments, and not only those that are reported, or doubtful by their names and sizes. */
  readonly readsAll?: boolean;
  readonly compacts?: boolean;
  /** See `Takeover`. */
  readonly isUnserved?: boolean;
}

/** @throws {DiskError} */
export async function readExpectedLog(
  disk: ReadOnlyDisk,
  folder: string,
  { compacts, isUnserved }: SurveyOptions = {},
) {
  const ownerEpoch = Fence.ownerEpoch(await disk.list(folder), LEADER_ROLE);
  const facts = await readFolderFacts(disk, folder, await readPartitionFolder(disk, folder));
  return {
    ...facts,
    ...expectedLog({ ...facts, compacts, wasLeftOpen: isUnserved || ownerEpoch !== null }),
    ownerEpoch,
  };
}

/** Returns what the write-ahead log adds to a partition's last segment, by the name of its .log file. @throws {DiskError} */
export async function walPatchesIn(disk: ReadOnlyDisk, folder: string): Promise<Map<string, readonly Patch[]>> {
  const { pointers, expected } = await readExpectedLog(disk, folder);
  const { patches } = await readWalReplay({ disk, folder, walReader: new WalReader() }, pointers, expected.at(-1));
  return new Map(expected.slice(-1).map((last) => [logNameOf(last), patches]));
}

/** Returns a folder's losses, and the patches as {@link walPatchesIn} does. @throws {DiskError} */
export async function surveyFolder(disk: ReadOnlyDisk, folder: string, options: SurveyOptions = {}) {
  const first = await survey(disk, folder, options);
  if (first.losses.length === 0) return first;
  // A leader that changes the folder meanwhile can feign a loss, so only one that is found twice counts.
  const second = await survey(
    disk,
    folder,
    { ...options, readsAll: false },
    first.losses.map(({ segment }) => segment),
  );
  const wasFound = (loss: Loss) => first.losses.some((one) => one.segment === loss.segment && one.found === loss.found);
  return { ...second, losses: second.losses.filter(wasFound) };
}

async function survey(disk: ReadOnlyDisk, folder: string, options: SurveyOptions, chosen?: readonly string[]) {
  const log = await readExpectedLog(disk, folder, options);
  const { walReader = new WalReader(), assignedMs } = options;
  const replay = await readWalReplay({ disk, folder, walReader, assignedMs }, log.pointers, log.expected.at(-1));
  const budget = new HandleBudget(1);
  const segments = log.expected.map((name) =>
    expectedSegment(folder, log, name, (path) => new SegmentFile(disk, budget, path, "read"))
  );
  const saved = log.names.has(LOSS_NAME) ? (await reportFile(disk, folder).read()).value : { losses: [] };
  const earlier = earlierLosses(saved, { segments, inherited: inheritedLosses(log) });
  const doubted = earlier.flatMap((loss) => loss.doubted);
  const last = log.expected.slice(-1).map(logNameOf);
  const due = new Set(
    chosen ?? [
      ...doubtsOf(log).keys(),
      ...saved?.losses.map(({ segment }) => segment) ?? [],
      ...segments.filter((one) => intersection(doubted, rangeOf(one)).length > 0).map(({ logPath }) =>
        basename(logPath)
      ),
      ...last.filter((name) => !isContinued(log, log.sizes!.get(name) ?? 0, replay)),
    ],
  );
  const read = {
    ...log,
    fence: { disk, open: disk.open.bind(disk) },
    tail: { ...log.end, replay },
    isStopped: () => false,
  };
  const findings = await Array.fromAsync(
    segments.filter((one) => options.readsAll || due.has(basename(one.logPath))),
    (segment) => examine(read, segment, { earlier, storedExtent: undefined, readsRemote: false }),
  );
  const patches = new Map(last.map((name) => [name, replay.patches]));
  return { losses: findings.flatMap(({ loss }) => loss ?? []), patches };
}

/** Whether the write-ahead log is intact, and evidently fits the last file. Otherwise that file has to be read. */
function isContinued({ end }: ExpectedLog, fileBytes: number, replay: WalReplay): boolean {
  const { patches, offsets, syncedOffset, damagedPaths } = replay;
  return damagedPaths.length === 0 && patches.every(({ position }) => position <= fileBytes) &&
    syncedOffset <= Math.max(end.syncedOffset, offsets.at(-1)?.endOffset ?? 0);
}
