/**
 * Reads what a consumer will ask for next while it is busy with its last response. The partitions of one fetch are read
 * one after the other, but their read-aheads run side by side.
 *
 * Only raw bytes are cached, and the bytes of the log never change. They are validated when a read takes them.
 */

import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { BufferPool, Loan } from "./buffer_pool.ts";
import type { SegmentFile } from "./segment_file.ts";

/** Smaller reads are too cheap to gain from read-ahead. The minimum also bounds the number of ranges. */
const MIN_BYTES = 64 * 1024;
/** A range that no read has taken for this long is evicted. */
const KEPT_MS = 5000;

/** A range of a file that has been read ahead, or is being read. */
interface ReadRange {
  readonly file: SegmentFile;
  readonly position: number;
  readonly size: number;
  readonly loan: Loan;
  /** Resolves to whether `loan` holds the whole range. Until then it must not be released. */
  readonly isRead: Promise<boolean>;
  readonly sinceMs: number;
}

/** The ranges that all logs of a process have read ahead. */
export class ReadAhead {
  /** The ranges that no fetch has used yet, oldest first. */
  readonly #ranges = new Set<ReadRange>();
  #bytes = 0;

  /** @param maxBytes limit on the buffers of ranges that have not been taken */
  constructor(private readonly buffers: BufferPool, private readonly maxBytes: number) {}

  /** Starts reading `size` bytes, if there is room. Errors are left for the real read. `nowMs` is monotonic. */
  start(file: SegmentFile, position: number, size: number, nowMs: number): void {
    for (const range of this.#ranges) {
      if (nowMs - range.sinceMs >= KEPT_MS) this.#drop(range);
    }
    if (size < MIN_BYTES || this.#bytes + size > this.maxBytes || this.buffers.grant(2 * size) < 2 * size) return;
    const loan = this.buffers.lend(size);
    const isRead = file.read(position, loan.bytes.subarray(0, size)).catch(ignoreDiskError).then((n) => n === size);
    this.#ranges.add({ file, position, size, loan, isRead, sinceMs: nowMs });
    this.#bytes += loan.bytes.length;
  }

  /** Resolves to a buffer with `size` bytes from `position`, if they were read ahead. The caller releases it. */
  async take(file: SegmentFile, position: number, size: number): Promise<Loan | null> {
    for (const range of this.#ranges) {
      if (range.file !== file || range.position !== position || range.size < size) continue;
      this.#ranges.delete(range);
      this.#bytes -= range.loan.bytes.length;
      if (await range.isRead) return range.loan;
      range.loan.release();
      break;
    }
    return null;
  }

  /** Evicts a range. Its bytes count against the limit until its read returns, even if that hangs. */
  #drop(range: ReadRange): void {
    this.#ranges.delete(range);
    void range.isRead.then(() => {
      this.#bytes -= range.loan.bytes.length;
      range.loan.release();
    });
  }
}
