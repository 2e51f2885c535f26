/**
 * Takes over the losses that versions up to 0.7.0 have recorded. Those opened a log without its lost records, and
 * derived the producer state from the rest, so the end of such a loss must derive that state anew.
 */

import { Buffer } from "node:buffer";
import * as z from "zod";
import { difference, intersection, type OffsetRange, union } from "../../base/offset_range.ts";
import { type LegacyLossFile, logFileName, SNAPSHOT_NAME, stemOfFile } from "../../partition_state.ts";
import { copyInto, readAt } from "../../volume/disk/copy_file.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import type { EarlierLoss } from "../repair/loss_report.ts";
import { asidePath, keepSegment, type Leader } from "../repair/set_aside.ts";
import type { Segment } from "../segment/segment.ts";
import type { ProducerSnapshot } from "../side_files/producer_snapshot.ts";
import { checkpointFile, type RecoveryCheckpoint } from "../side_files/recovery_checkpoint.ts";
import { type Patch, patchedSize, patchedSource, readWalReplay, type ReplaySource } from "../wal/wal_replay.ts";

const request = z.object({ offsets: z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })) });

export interface LegacyLog {
  readonly files: readonly LegacyLossFile[];
  readonly segments: readonly Segment[];
  readonly checkpoint: RecoveryCheckpoint | null;
  readonly snapshot: ProducerSnapshot | null;
}

export interface InheritedLosses {
  readonly losses: readonly EarlierLoss[];
  /** Whether the producer snapshot was derived without the lost records. */
  readonly isDerived: boolean;
}

/** Returns the losses that the side files have, as far as a repair needs them. */
export function inheritedLosses({ checkpoint, snapshot }: Pick<LegacyLog, "checkpoint" | "snapshot">): InheritedLosses {
  const doubted = union([...checkpoint?.lost ?? [], ...snapshot?.lost ?? []]);
  const isDerived = (snapshot?.incompleteBelow ?? Infinity) > doubted[0]?.firstOffset;
  return { losses: doubted.length > 0 ? [{ doubted }] : [], isDerived };
}

/**
 * Turns a request to give records up into that decision. Adds the records that were waiting in a write-ahead log or in a
 * `.lost-` file to their segment, for a person to confirm. Removes the files whose loss has ended. Durable, and may be
 * repeated after a crash. Resolves to whether anything has changed.
 * @throws {DiskError}
 */
export async function migrateLosses(leader: Leader, wal: ReplaySource, log: LegacyLog): Promise<boolean> {
  const { fence, fence: { disk, folder } } = leader;
  for (const { name, baseOffset, pointer, position } of log.files) {
    const path = `${folder}/${name}`;
    const asked = name.includes("given-up") && (await new JsonFile(disk, path, request.parse).read()).value?.offsets;
    if (asked && await giveUp(leader, log.checkpoint, asked)) return true;
    const segment = log.segments.find((one) => one.baseOffset === baseOffset);
    // A segment gets its fingerprint when it is whole, or its loss is accepted.
    if (segment === undefined || segment.isRemote || segment.fingerprint?.endOffset === segment.endOffset) {
      const hasRecords = position !== null && (await disk.stat(path)).size > 0;
      if (hasRecords) await fence.move(path, await asidePath(leader, `${folder}/${logFileName(0, baseOffset)}`));
      else await fence.remove([path]);
      await fence.sync();
      return true;
    }
    if (segment.listed.isMissing) continue;
    const { patches } = pointer
      ? await readWalReplay(wal, [pointer], segment)
      : { patches: [{ position: position!, bytes: await disk.readFile(path) }] };
    if (await addRecords(leader, segment, patches)) return true;
  }
  return false;
}

async function giveUp({ fence }: Leader, checkpoint: RecoveryCheckpoint | null, offsets: readonly OffsetRange[]) {
  // Of what the person was shown, only the offsets that are still lost.
  const lost = offsets.flatMap((range) => intersection(checkpoint?.lost ?? [], range));
  if (difference(lost, checkpoint?.givenUp ?? []).length === 0) return false;
  const givenUp = union([...checkpoint!.givenUp ?? [], ...lost]);
  await fence.replace([checkpointFile(fence.folder, { ...checkpoint!, givenUp })]);
  return true;
}

/** Resolves to false if the file has those bytes already. */
async function addRecords(leader: Leader, { logPath }: Segment, patches: readonly Patch[]): Promise<boolean> {
  const { fence, fence: { disk, folder } } = leader;
  const file = { read: (position: number, into: Uint8Array) => readAt(disk, logPath, position, into) };
  const isPresent = async ({ position, bytes }: Patch) => {
    const present = new Uint8Array(bytes.length);
    return await file.read(position, present) === bytes.length && Buffer.compare(present, bytes) === 0;
  };
  if ((await Array.fromAsync(patches, isPresent)).every(Boolean)) return false;
  const end = patchedSize((await disk.stat(logPath)).size, patches);
  await fence.remove([`${folder}/${SNAPSHOT_NAME}`]);
  await fence.write([logPath], async (temporary) => {
    await copyInto(disk, patchedSource(file, patches, end), temporary, { end });
    await keepSegment(leader, stemOfFile(logPath));
  });
  await fence.sync();
  return true;
}
