/** The copy loop of the lz4 and snappy decoders, whose literals and matches are too short for `set` to pay off. */

/** {@link shortCopy} may read and write this many bytes past the end of its ranges. */
export const COPY_SLACK = 16;

/** Copies at least `length` bytes, by words. If the ranges overlap, `from` must be at least four bytes before `to`. */
export function shortCopy(source: DataView, from: number, target: DataView, to: number, length: number): void {
  const end = to + length;
  do {
    target.setInt32(to, source.getInt32(from, true), true);
    target.setInt32(to + 4, source.getInt32(from + 4, true), true);
    target.setInt32(to + 8, source.getInt32(from + 8, true), true);
    target.setInt32(to + 12, source.getInt32(from + 12, true), true);
    from += 16;
    to += 16;
  } while (to < end);
}

/** Returns a view of the same bytes. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
