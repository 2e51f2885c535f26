/**
 * Snappy as used by Kafka clients. Java clients use the block framing of snappy-java ("xerial"); some others send one
 * raw block. The decoder accepts both, and the encoder writes the framing:
 *
 *     82 "SNAPPY" 00, version int32, lowest compatible version int32, { length int32, raw block } …
 *
 * Compression uses npm's snappyjs. Its decoder is not used because it trusts its input: it loops forever on a literal
 * of negative length, and accepts a block that decompresses to less than its declared size.
 *
 * A raw block expands at most 22 times (a 64-byte copy takes three bytes). The declared size is checked against this
 * bound before allocating.
 */
import { compress as compressBlock } from "snappyjs";
import { readInt32, writeInt32 } from "../batch.ts";
import { malformed, RecordsFault, tooLarge } from "../fault.ts";
import { bytesFrom, type ScratchBuffer } from "../scratch_buffer.ts";

const MAGIC_HEADER = Uint8Array.of(0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00);
const FRAMING_HEADER_BYTES = 16;
/** Uncompressed block size, as in snappy-java. */
const BLOCK_BYTES = 32 * 1024;
/** Maximum compression ratio: a 64-byte copy takes 3 bytes. */
const MAX_RATIO = 22;

/** Compresses `bytes` with snappy-java framing. */
export function snappyCompress(bytes: Uint8Array): Uint8Array {
  const blocks: Uint8Array[] = [];
  let size = FRAMING_HEADER_BYTES;
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const block = compressBlock(bytes.subarray(at, at + BLOCK_BYTES));
    blocks.push(block);
    size += 4 + block.length;
  }
  const packed = new Uint8Array(size);
  packed.set(MAGIC_HEADER);
  writeInt32(packed, 8, 1);
  writeInt32(packed, 12, 1);
  let at = FRAMING_HEADER_BYTES;
  for (const block of blocks) {
    writeInt32(packed, at, block.length);
    packed.set(block, at + 4);
    at += 4 + block.length;
  }
  return packed;
}

/**
 * Decompresses framed or raw snappy to at most `maxBytes`. `onUnportable` is called for a version below 1, which Java
 * refuses, and for a repeated header, which librdkafka does.
 */
export function snappyDecompress(
  bytes: Uint8Array,
  maxBytes: number,
  scratch?: ScratchBuffer,
  onUnportable?: () => void,
): Uint8Array | RecordsFault {
  const blocks = isFramed(bytes, 0) ? framedBlocks(bytes, onUnportable) : [bytes];
  if (blocks instanceof RecordsFault) return blocks;
  let total = 0;
  for (const block of blocks) {
    const claimed = claimedBytes(block);
    if (claimed < 0 || claimed > block.length * MAX_RATIO) return malformed("snappy", "impossible length");
    total += claimed;
    if (total > maxBytes) return tooLarge(maxBytes);
  }
  const unpacked = bytesFrom(scratch, total);
  let at = 0;
  for (const block of blocks) {
    const end = at + claimedBytes(block);
    if (!decompressBlock(block, unpacked, at, end)) return malformed("snappy", "broken block");
    at = end;
  }
  return unpacked;
}

function isFramed(bytes: Uint8Array, at: number): boolean {
  return bytes.length - at >= FRAMING_HEADER_BYTES && MAGIC_HEADER.every((byte, index) => bytes[at + index] === byte);
}

/** Splits framed data into raw blocks. The header may repeat if streams were concatenated. */
function framedBlocks(bytes: Uint8Array, onUnportable?: () => void): Uint8Array[] | RecordsFault {
  if (readInt32(bytes, MAGIC_HEADER.length) < 1) onUnportable?.();
  const blocks: Uint8Array[] = [];
  let at = FRAMING_HEADER_BYTES;
  while (at < bytes.length) {
    if (isFramed(bytes, at)) {
      onUnportable?.();
      at += FRAMING_HEADER_BYTES;
      continue;
    }
    if (bytes.length - at < 4) return malformed("snappy", "truncated block length");
    const length = readInt32(bytes, at);
    if (length <= 0 || length > bytes.length - at - 4) return malformed("snappy", "block exceeds its frame");
    blocks.push(bytes.subarray(at + 4, at + 4 + length));
    at += 4 + length;
  }
  return blocks;
}

/** Returns the declared uncompressed size of a raw block (an unsigned 32-bit varint), or −1. */
function claimedBytes(block: Uint8Array): number {
  let value = 0;
  for (let at = 0; at < 5 && at < block.length; at++) {
    value += (block[at] & 0x7f) * 2 ** (7 * at);
    if (block[at] < 0x80) return value <= 0xffff_ffff ? value : -1;
  }
  return -1;
}

/** Decompresses one raw block into exactly `output[start, end)`. Returns false if it is malformed. */
function decompressBlock(block: Uint8Array, output: Uint8Array, start: number, end: number): boolean {
  const inputEnd = block.length;
  const input = viewOf(block);
  const view = viewOf(output);
  let at = 0;
  while (block[at] >= 0x80) at++;
  at++;
  let to = start;
  while (at < inputEnd) {
    const tag = block[at++];
    let length = (tag >>> 2) + 1;
    if ((tag & 3) === 0) {
      if (length > 60) {
        const width = length - 60;
        if (width > inputEnd - at) return false;
        length = littleEndian(block, at, width) + 1;
        at += width;
      }
      if (length > inputEnd - at || length > end - to) return false;
      if (length < 128 && at + length + COPY_SLACK <= inputEnd && to + length + COPY_SLACK <= end) {
        shortCopy(input, at, view, to, length);
      } else output.set(block.subarray(at, at + length), to);
      at += length;
      to += length;
      continue;
    }
    const width = (tag & 3) === 3 ? 4 : tag & 3;
    if (width > inputEnd - at) return false;
    let distance = width === 1 ? block[at] : width === 2 ? input.getUint16(at, true) : input.getInt32(at, true);
    at += width;
    if (width === 1) {
      distance |= (tag >>> 5) << 8;
      length = ((tag >>> 2) & 7) + 4;
    }
    if (distance <= 0 || distance > to - start || length > end - to) return false;
    if (distance >= 4 && to + length + COPY_SLACK <= end) {
      shortCopy(view, to - distance, view, to, length);
      to += length;
    } else for (let from = to - distance, stop = to + length; to < stop;) output[to++] = output[from++];
  }
  return to === end;
}

function littleEndian(bytes: Uint8Array, at: number, width: number): number {
  let value = 0;
  for (let index = width - 1; index >= 0; index--) value = value * 0x100 + bytes[at + index];
  return value;
}

/** {@link shortCopy} may read and write this many bytes past the end of its ranges. */
const COPY_SLACK = 16;

/** Copies at least `length` bytes, by words. If the ranges overlap, `from` must be at least four bytes before `to`. */
function shortCopy(source: DataView, from: number, target: DataView, to: number, length: number): void {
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
function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
