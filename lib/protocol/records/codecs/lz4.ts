/**
 * LZ4 frames (frame format 1.6 and the block format) as used by Kafka clients.
 *
 *     magic 184D2204, flags, block size, [content size 8], [dictionary id 4], header checksum,
 *     { length uint32 (top bit: uncompressed), block, [checksum uint32] } …, 0 uint32, [content checksum uint32]
 *
 * npm's lz4js is not usable here: it writes linked blocks, which the Java consumer rejects. lz4js also reads block
 * checksums at the wrong position, decodes only one frame, checks neither bounds nor checksums, and allocates 5 MiB on
 * import.
 *
 * The decoder accepts any number of frames with linked or independent blocks, and verifies sizes and checksums if
 * present. The encoder writes independent 64 KiB blocks without checksums, like the Java producer. Magic-0 clients
 * include the magic number in the header checksum (KIP-57); for them both forms are accepted and theirs is written.
 */
import { malformed, RecordsFault, tooLarge } from "../fault.ts";
import { bytesFrom, type ScratchBuffer } from "../scratch_buffer.ts";
import { LAST_LITERALS, Lz4BlockDecoder, MATCH_LIMIT } from "./lz4_block.ts";
import { xxhash32 } from "./xxhash32.ts";

const FRAME_MAGIC = 0x184d2204;
const SKIPPABLE_MAGIC = 0x184d2a50;
const VERSION = 0x40;
const VERSION_MASK = 0xc0;
const INDEPENDENT_BLOCKS = 0x20;
const BLOCK_CHECKSUMS = 0x10;
const CONTENT_SIZE = 0x08;
const CONTENT_CHECKSUM = 0x04;
const RESERVED_FLAG = 0x02;
const DICTIONARY_ID = 0x01;
const RESERVED_SIZE_BITS = 0x8f;
const STORED = 0x8000_0000;
const SMALLEST_BLOCK_SIZE_ID = 4;
const BLOCK_BYTES = 64 * 1024;
const MIN_MATCH = 4;
const HASH_BITS = 13;
/** Hash table: the last position of each four-byte sequence in the block being compressed. */
const table = new Int32Array(1 << HASH_BITS);

function readUint32(bytes: Uint8Array, at: number): number {
  return (bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24)) >>> 0;
}

function writeUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** Growable output buffer with a size limit. */
class Output {
  bytes = new Uint8Array(0);
  length = 0;
  maxBytes = 0;
  /** Whether the decoders of Java and librdkafka read the input too. */
  isPortable = true;
  #scratch: ScratchBuffer | undefined;

  begin(expected: number, maxBytes: number, scratch: ScratchBuffer | undefined): void {
    this.bytes = bytesFrom(scratch, Math.min(expected, maxBytes));
    this.length = 0;
    this.maxBytes = maxBytes;
    this.isPortable = true;
    this.#scratch = scratch;
  }

  /** Returns the written bytes and releases the buffer. */
  end(): Uint8Array {
    const written = this.bytes.subarray(0, this.length);
    this.bytes = new Uint8Array(0);
    this.#scratch = undefined;
    return written;
  }

  /** Reserves `more` bytes after `length`. Returns false if that exceeds the limit. */
  ensure(more: number): boolean {
    const needed = this.length + more;
    if (needed <= this.bytes.length) return true;
    if (needed > this.maxBytes) return false;
    const grown = bytesFrom(this.#scratch, Math.min(this.maxBytes, Math.max(needed, this.bytes.length * 2)));
    grown.set(this.bytes.subarray(0, this.length));
    this.bytes = grown;
    return true;
  }
}

/** Shared by all calls: decompression is synchronous, and a long-lived object lets V8 keep its optimized code. */
const output = new Output();
/** Created on first use. */
let blocks: Lz4BlockDecoder | undefined;

interface FrameHeader {
  flags: number;
  blockMaxBytes: number;
  contentBytes: number | null;
  /** Position of the first block. */
  end: number;
}

/**
 * Decompresses LZ4 frames to at most `maxBytes`. `isMagic0` also accepts the old clients' header checksum.
 * `onUnportable` is called unless the input is one frame of independent blocks that follows the format strictly.
 */
export function lz4Decompress(
  bytes: Uint8Array,
  maxBytes: number,
  isMagic0 = false,
  scratch?: ScratchBuffer,
  onUnportable?: () => void,
): Uint8Array | RecordsFault {
  output.begin(bytes.length * 4, maxBytes, scratch);
  const fault = unpackFrames(bytes, isMagic0);
  const unpacked = output.end();
  if (!output.isPortable) onUnportable?.();
  return fault ?? unpacked;
}

function unpackFrames(bytes: Uint8Array, isMagic0: boolean): RecordsFault | null {
  let at = 0;
  if (bytes.length === 0) return malformed("lz4", "no frame");
  while (at < bytes.length) {
    if (bytes.length - at < 8) return malformed("lz4", "truncated frame");
    if (at > 0) output.isPortable = false;
    const magic = readUint32(bytes, at);
    if (((magic & 0xfffffff0) >>> 0) === SKIPPABLE_MAGIC) {
      at += 8 + readUint32(bytes, at + 4);
      if (at > bytes.length) return malformed("lz4", "truncated skippable frame");
      continue;
    }
    const header = readFrameHeader(bytes, at, isMagic0);
    if (header instanceof RecordsFault) return header;
    const end = readBlocks(bytes, header);
    if (end instanceof RecordsFault) return end;
    at = end;
  }
  return null;
}

function readFrameHeader(bytes: Uint8Array, start: number, isMagic0: boolean): FrameHeader | RecordsFault {
  if (readUint32(bytes, start) !== FRAME_MAGIC) return malformed("lz4", "no frame magic");
  const flags = bytes[start + 4];
  if ((flags & VERSION_MASK) !== VERSION || (flags & RESERVED_FLAG) !== 0) return malformed("lz4", "unknown version");
  if ((flags & DICTIONARY_ID) !== 0) return malformed("lz4", "needs a dictionary");
  const sizeId = (bytes[start + 5] >>> 4) & 7;
  if (sizeId < SMALLEST_BLOCK_SIZE_ID) return malformed("lz4", "unknown block size");
  const checksumAt = start + 6 + ((flags & CONTENT_SIZE) !== 0 ? 8 : 0);
  if (checksumAt >= bytes.length) return malformed("lz4", "truncated frame header");
  const checksum = bytes[checksumAt];
  const isRight = checksum === headerChecksum(bytes, start + 4, checksumAt) ||
    (isMagic0 && checksum === headerChecksum(bytes, start, checksumAt));
  if (!isRight) return malformed("lz4", "wrong header checksum");
  if ((flags & INDEPENDENT_BLOCKS) === 0 || (bytes[start + 5] & RESERVED_SIZE_BITS) !== 0) output.isPortable = false;
  return {
    flags,
    blockMaxBytes: 2 ** (8 + 2 * sizeId),
    contentBytes: (flags & CONTENT_SIZE) === 0
      ? null
      : readUint32(bytes, start + 6) + readUint32(bytes, start + 10) * 0x1_0000_0000,
    end: checksumAt + 1,
  };
}

function headerChecksum(bytes: Uint8Array, start: number, end: number): number {
  return (xxhash32(bytes, start, end) >>> 8) & 0xff;
}

/** Decompresses the blocks of one frame. Returns the position after the frame. */
function readBlocks(bytes: Uint8Array, header: FrameHeader): number | RecordsFault {
  const frameStart = output.length;
  const checksumBytes = (header.flags & BLOCK_CHECKSUMS) === 0 ? 0 : 4;
  let at = header.end;
  while (true) {
    if (bytes.length - at < 4) return malformed("lz4", "truncated before the end mark");
    const field = readUint32(bytes, at);
    at += 4;
    if (field === 0) break;
    const length = field % STORED;
    if (length > header.blockMaxBytes || length + checksumBytes > bytes.length - at) {
      return malformed("lz4", "block exceeds its frame");
    }
    if (checksumBytes > 0 && xxhash32(bytes, at, at + length) !== readUint32(bytes, at + length)) {
      return malformed("lz4", "wrong block checksum");
    }
    blocks ??= new Lz4BlockDecoder();
    if (output.length === frameStart || (header.flags & INDEPENDENT_BLOCKS) !== 0) blocks.reset();
    const content = blocks.decode(bytes.subarray(at, at + length), field < STORED, header.blockMaxBytes);
    if (content === null) return malformed("lz4", "broken block");
    if (length === 0 || (field < STORED && blocks.endedBadly)) output.isPortable = false;
    if (!output.ensure(content.length)) return tooLarge(output.maxBytes);
    output.bytes.set(content, output.length);
    output.length += content.length;
    at += length + checksumBytes;
  }
  if (header.contentBytes !== null && header.contentBytes !== output.length - frameStart) {
    return malformed("lz4", "wrong content size");
  }
  if ((header.flags & CONTENT_CHECKSUM) === 0) return at;
  if (bytes.length - at < 4) return malformed("lz4", "truncated content checksum");
  const isRight = xxhash32(output.bytes, frameStart, output.length) === readUint32(bytes, at);
  return isRight ? at + 4 : malformed("lz4", "wrong content checksum");
}

/** Compresses `bytes` into one frame of independent blocks. `isMagic0` writes the old clients' header checksum. */
export function lz4Compress(bytes: Uint8Array, isMagic0 = false, scratch?: ScratchBuffer): Uint8Array {
  const blocks = Math.ceil(bytes.length / BLOCK_BYTES);
  const packed = bytesFrom(scratch, 7 + bytes.length + blocks * 4 + 4);
  writeUint32(packed, 0, FRAME_MAGIC);
  packed[4] = VERSION | INDEPENDENT_BLOCKS;
  packed[5] = SMALLEST_BLOCK_SIZE_ID << 4;
  packed[6] = headerChecksum(packed, isMagic0 ? 0 : 4, 6);
  let to = 7;
  for (let start = 0; start < bytes.length; start += BLOCK_BYTES) {
    const end = Math.min(start + BLOCK_BYTES, bytes.length);
    const packedEnd = packBlock(bytes, start, end, packed, to + 4);
    if (packedEnd < 0) {
      packed.set(bytes.subarray(start, end), to + 4);
      writeUint32(packed, to, STORED + end - start);
      to += 4 + end - start;
    } else {
      writeUint32(packed, to, packedEnd - to - 4);
      to = packedEnd;
    }
  }
  writeUint32(packed, to, 0);
  return packed.subarray(0, to + 4);
}

/** Compresses `bytes[start, end)` to position `to`. Returns the end position, or −1 if it would not shrink. */
function packBlock(
  bytes: Uint8Array,
  start: number,
  end: number,
  packed: Uint8Array,
  to: number,
): number {
  const limit = to + (end - start) - 1;
  table.fill(-1);
  let anchor = start;
  let at = start;
  while (at < end - MATCH_LIMIT) {
    const sequence = readUint32(bytes, at);
    const slot = Math.imul(sequence, 0x9e3779b1) >>> (32 - HASH_BITS);
    const candidate = table[slot];
    table[slot] = at;
    if (candidate < 0 || readUint32(bytes, candidate) !== sequence) {
      at += 1 + ((at - anchor) >>> 6);
      continue;
    }
    let matched = MIN_MATCH;
    while (at + matched < end - LAST_LITERALS && bytes[candidate + matched] === bytes[at + matched]) matched++;
    to = writeSequence(packed, to, limit, bytes, anchor, at, at - candidate, matched);
    if (to < 0) return -1;
    at += matched;
    anchor = at;
  }
  return writeSequence(packed, to, limit, bytes, anchor, end, 0, MIN_MATCH);
}

/** Writes the literals `bytes[anchor, at)` and, if `distance` > 0, a match. Returns −1 if `limit` is too low. */
function writeSequence(
  packed: Uint8Array,
  to: number,
  limit: number,
  bytes: Uint8Array,
  anchor: number,
  at: number,
  distance: number,
  matched: number,
): number {
  const literals = at - anchor;
  const extra = matched - MIN_MATCH;
  const worst = 1 + literals + Math.floor(literals / 255) + 1 + 2 + Math.floor(extra / 255) + 1;
  if (to + worst > limit) return -1;
  packed[to++] = (Math.min(literals, 15) << 4) | Math.min(extra, 15);
  if (literals >= 15) to = writeLength(packed, to, literals - 15);
  if (literals < 32) { while (anchor < at) packed[to++] = bytes[anchor++]; }
  else {
    packed.set(bytes.subarray(anchor, at), to);
    to += literals;
  }
  if (distance === 0) return to;
  packed[to++] = distance;
  packed[to++] = distance >>> 8;
  return extra >= 15 ? writeLength(packed, to, extra - 15) : to;
}

function writeLength(packed: Uint8Array, to: number, rest: number): number {
  for (; rest >= 255; rest -= 255) packed[to++] = 255;
  packed[to++] = rest;
  return to;
}
