/** Finds the batches of one log in the incremental backups, so that its leader can heal what no base backup has. */

import { contains, type OffsetRange } from "../../base/offset_range.ts";
import { baseOffset, leaderEpoch, nextOffset, sizeInBytes } from "../../protocol/records/batch.ts";
import { checksumsOf } from "../../storage/remote/extent.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import type { BatchRun, WantedBatches } from "../../storage/repair/rebuild.ts";
import type { Chain } from "./chain.ts";
import { EntryKind, forEachEntry } from "./increment.ts";

export interface BatchSearch extends WantedBatches {
  /** See `logKey`. */
  readonly key: string;
  /** The number of the last incremental backup to read; by default the newest. */
  readonly last?: number | undefined;
}

/** A lost object ends the search, and what was found before it still counts. @throws {StoreError} */
export async function findBatches(chain: Chain, search: BatchSearch): Promise<BatchRun[]> {
  const runs: BatchRun[] = [];
  await collect(chain, search, runs).catch(ignoreLost);
  return runs;
}

async function collect(chain: Chain, search: BatchSearch, runs: BatchRun[]): Promise<void> {
  const { key, offsets } = search;
  for await (const increment of chain.increments({ last: search.last ?? (await chain.list()).last })) {
    const { logs } = increment.changes();
    const own = logs.findIndex((log) => log.key === key);
    if (own < 0 || increment.gaps[key] || logs[own].endOffset <= offsets[0].firstOffset) continue;
    if (logs[own].fromOffset >= offsets.at(-1)!.endOffset) return;
    for await (const part of increment.readParts()) {
      forEachEntry(part.bytes, (kind, index, bytes) => {
        if (kind !== EntryKind.records || index !== own) return;
        const position = bytes.byteOffset - part.object.byteOffset;
        for (const { start, end, ...range } of wantedSpans(bytes, search)) {
          const crcs = checksumsOf(bytes.subarray(start, end));
          if (runs.at(-1)?.endOffset !== range.firstOffset) {
            runs.push({ baseOffset: range.firstOffset, endOffset: range.endOffset, extents: [] });
          }
          runs.at(-1)!.endOffset = range.endOffset;
          runs.at(-1)!.extents.push({ key: part.key, position: position + start, length: end - start, crcs });
        }
      });
    }
  }
}

/** Returns where an entry has wanted batches with consecutive offsets. */
function wantedSpans(bytes: Uint8Array, { epoch, offsets }: WantedBatches) {
  const spans: (OffsetRange & { readonly start: number; readonly end: number })[] = [];
  for (let at = 0; at < bytes.length; at += sizeInBytes(bytes, at)) {
    const offset = baseOffset(bytes, at);
    if (leaderEpoch(bytes, at) !== epoch || !offsets.some((range) => contains(range, offset))) continue;
    const first = spans.at(-1)?.endOffset === offset ? spans.pop()! : { firstOffset: offset, start: at };
    spans.push({ ...first, endOffset: nextOffset(bytes, at), end: at + sizeInBytes(bytes, at) });
  }
  return spans;
}
