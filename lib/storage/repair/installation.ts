/**
 * Changes a log's files as a repair has planned, in these steps, each durable before the next:
 *
 * 1. The checkpoint lists the new files beside the old, and the offsets that are given up. That decision is now final.
 * 2. The old files are kept under other names, and the new ones are put in place, last to first. Each hides the rest of
 *    the damaged file, so a crash leaves less damage.
 *
 * A takeover then derives the state in memory from the files.
 */

import { basename } from "node:path";
import { union } from "../../base/offset_range.ts";
import { segmentFileName, SNAPSHOT_NAME, stemOfFile } from "../../partition_state.ts";
import { stubFile } from "../remote/stub.ts";
import { readCleanerCheckpoint, writeCleanerCheckpoint } from "../side_files/cleaner_checkpoint.ts";
import { erasedFile, toReapply } from "../side_files/erased_records.ts";
import { checkpointFile, readCheckpoint, type RecoveryCheckpoint } from "../side_files/recovery_checkpoint.ts";
import type { ExaminedLog, Finding } from "./examination.ts";
import type { BackedUpLog, NewFile, Rebuilt } from "./rebuild.ts";
import { asidePath, keepSegment } from "./set_aside.ts";

export interface Plan {
  readonly rebuilt: readonly Rebuilt[];
  readonly backup: BackedUpLog | undefined;
}

/**
 * @param wrong the segments whose files are to be set aside
 * @param isDerived whether the producer snapshot was derived without the lost records
 * @throws {DiskError}
 */
export async function install(
  log: ExaminedLog,
  { rebuilt, backup }: Plan,
  wrong: readonly Finding[],
  isDerived: boolean,
) {
  const { fence, fence: { disk, folder }, logger } = log;
  for (const { segment, mismatch } of wrong) {
    const path = await asidePath(log, segment.logPath);
    await fence.move(segment.logPath, path);
    await fence.remove([segment.indexPath, segment.timeIndexPath]);
    await fence.sync();
    logger.warn("set aside a file that is not the segment's", { path, why: mismatch });
  }
  const files = rebuilt.flatMap(({ files }) => files);
  if (files.length === 0) return;
  const { value: erased } = await erasedFile(disk, folder).read();
  if (erased) await erasedFile(disk, folder).write(fence, toReapply(erased));
  if (isDerived && rebuilt.some(({ finding }) => finding.segment.fingerprint === null)) {
    await fence.remove([`${folder}/${SNAPSHOT_NAME}`]);
    await fence.sync();
  }
  const givenUp = rebuilt.flatMap(({ givenUp }) => givenUp);
  const { logStartOffset } = log;
  const former: RecoveryCheckpoint = (await readCheckpoint(disk, folder)).value ??
    { segmentBase: 0, position: 0, highWatermark: 0, leaderEpoch: null, logStartOffset };
  const listed = (files: readonly NewFile[]) =>
    files.flatMap(({ stemPath, fingerprint }) =>
      fingerprint ? [[`${basename(stemPath)}.log`, `${fingerprint}`] as const] : []
    );
  // From now on, the former file of such a segment counts only without the records that are given up.
  const reduced = listed(
    rebuilt.flatMap(({ givenUp, files }) => givenUp.length > 0 && files.length === 1 ? files : []),
  );
  await fence.replace([checkpointFile(folder, {
    ...former,
    ...former.fingerprints && { fingerprints: new Map([...former.fingerprints, ...reduced]) },
    lost: former.lost && [],
    replacements: { ...former.replacements, ...Object.fromEntries(listed(files)) },
    givenUp: union([...log.damage.offsets("given-up"), ...givenUp]),
  })]);
  for (const range of givenUp) logger.warn("discarding damaged records", { folder, ...range });
  const undone = rebuilt.filter(({ undoesCompaction }) => undoesCompaction);
  if (undone.length > 0) await prepareUndo(log, undone, backup!.mayHaveAborted);
  for (const file of files.toReversed()) {
    await putInPlace(log, undone.length > 0 ? { ...file, aborted: undefined } : file);
  }
}

/** Has the records that come back compacted again, and has the indexes rebuilt that may no longer list their aborts. */
async function prepareUndo({ fence, segments }: ExaminedLog, undone: readonly Rebuilt[], mayHaveAborted: boolean) {
  const { baseOffset } = undone[0].finding.segment;
  const { value: cleaner } = await readCleanerCheckpoint(fence.disk, fence.folder);
  if (cleaner) {
    await writeCleanerCheckpoint(fence, { ...cleaner, cleanedUpTo: Math.min(cleaner.cleanedUpTo, baseOffset) });
  }
  const stemPaths = new Set([
    ...undone.flatMap(({ files }) => files.map(({ stemPath }) => stemPath)),
    ...segments.filter((one) => one.baseOffset >= baseOffset).map(({ logPath }) => stemOfFile(logPath)),
  ]);
  for (const stemPath of mayHaveAborted ? stemPaths : []) await fence.create(segmentFileName(stemPath, "txnindex"));
}

async function putInPlace(log: ExaminedLog, { stemPath, content, aborted }: NewFile): Promise<void> {
  const { fence } = log;
  const isLocal = typeof content === "string";
  if (aborted) await fence.put([{ path: segmentFileName(stemPath, "txnindex"), bytes: aborted }]);
  await keepSegment(log, stemPath);
  if (isLocal) await fence.install([{ temporary: content, path: segmentFileName(stemPath, "log") }]);
  else await stubFile(fence.disk, segmentFileName(stemPath, "remote")).write(fence, content);
  await fence.sync();
  await fence.remove([segmentFileName(stemPath, isLocal ? "remote" : "log")]);
  await fence.sync();
}
