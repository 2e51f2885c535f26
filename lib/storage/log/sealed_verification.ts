/** Checks the CRCs of a sealed segment in the background. The file is open only while a piece is read. */

import { yieldToEventLoop } from "../../base/clock.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import type { ScanSource } from "../segment/batch_scan.ts";
import { checkFile } from "../segment/file_check.ts";
import type { Segment } from "../segment/segment.ts";

/** The bytes read per open of the file. Large, because an open costs a network volume several operations. */
const PIECE_BYTES = 8 << 20;

/** A sealed segment. `lend` fails with `"closed"` once the file may be replaced or removed. */
export type VerifiableSegment = Pick<
  Segment,
  "logPath" | "baseOffset" | "endOffset" | "lend" | "fingerprint" | "givenUp" | "mayBeCompacted"
>;

/**
 * Returns whether a segment is intact. If so, a segment without a fingerprint gets one.
 * @param paced called with the size of each piece; resolves when the next may be read
 * @throws {DiskError}
 */
export async function verifySealed(
  disk: ReadOnlyDisk,
  segment: VerifiableSegment,
  paced: (bytes: number) => Promise<void>,
): Promise<boolean> {
  const source = new PieceReader(disk, segment, paced);
  await source.load(0);
  const { gaps, mismatch, hasGivenUp, fingerprint } = await checkFile(source, source.sizeBytes, segment);
  if (gaps.length > 0 || mismatch !== null || hasGivenUp) return false;
  segment.fingerprint ??= fingerprint;
  return true;
}

class PieceReader implements ScanSource {
  sizeBytes = 0;
  #piece = new Uint8Array(0);
  #position = 0;

  constructor(
    private readonly disk: ReadOnlyDisk,
    private readonly segment: VerifiableSegment,
    private readonly paced: (bytes: number) => Promise<void>,
  ) {}

  async read(position: number, into: Uint8Array): Promise<number> {
    const isLoaded = position >= this.#position && position + into.length <= this.#position + this.#piece.length;
    // Yield, or checksumming a whole piece would hold up requests.
    await (isLoaded ? yieldToEventLoop() : this.load(position, into.length));
    const bytes = this.#piece.subarray(position - this.#position).subarray(0, into.length);
    into.set(bytes);
    return bytes.length;
  }

  async load(position: number, minBytes = 0): Promise<void> {
    await this.segment.lend(async () => {
      const file = await this.disk.open(this.segment.logPath, "read");
      try {
        this.sizeBytes = await file.size();
        const piece = new Uint8Array(Math.max(minBytes, Math.min(PIECE_BYTES, this.sizeBytes - position)));
        this.#piece = piece.subarray(0, await file.read(position, piece));
        this.#position = position;
      } finally {
        await file.close();
      }
    });
    await this.paced(this.#piece.length);
  }
}
