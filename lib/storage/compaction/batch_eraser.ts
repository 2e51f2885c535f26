/** Takes deleted and erased records out of one batch. Unlike compaction, this can begin at any segment. */

import { baseOffset, lastOffset } from "../../protocol/records/batch.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { emptyBatch } from "../../protocol/records/rewrite.ts";
import type { AbortedTransaction } from "../segment/aborted_transactions.ts";
import { type RecordList, withoutErased } from "../side_files/erased_records.ts";
import type { CleanedBatch } from "./batch_cleaner.ts";

export interface Removal {
  /** The records below this offset are deleted. */
  readonly startOffset: number;
  readonly erased: RecordList;
}

export class BatchEraser {
  readonly latestHorizonMs = null;
  /** Batches that may have such records, but cannot be read. */
  unreadable = 0;
  readonly #byMarker: ReadonlyMap<number, AbortedTransaction>;

  /** @param aborted the transactions whose abort markers are in the segment */
  constructor(private readonly removal: Removal, aborted: readonly AbortedTransaction[]) {
    this.#byMarker = new Map(aborted.map((one) => [one.lastOffset, one]));
  }

  clean(bytes: Uint8Array, start: number): CleanedBatch {
    const { startOffset, erased } = this.removal;
    if (lastOffset(bytes, start) < startOffset) {
      return { kind: "gone", stub: emptyBatch(bytes, start), isSame: false, aborted: null };
    }
    const rest = withoutErased(bytes, start, erased, startOffset);
    if (rest instanceof Uint8Array) return { kind: "changed", bytes: rest, aborted: null };
    if (rest instanceof RecordsFault) this.unreadable++;
    return { kind: "same", aborted: this.#byMarker.get(baseOffset(bytes, start)) ?? null };
  }
}
