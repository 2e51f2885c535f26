/**
 * Kafka's four compression codecs, applied to whole buffers.
 *
 * Compressed input is untrusted. The output grows as the input is decoded and is limited to `maxBytes`, whatever size
 * the input declares. Malformed or oversized input returns a fault and never throws.
 *
 * gzip and zstd come from the runtime. zstd is decoded frame by frame, because the runtime decodes only the first frame
 * and does not detect truncation. `snappy.ts` and `lz4.ts` explain why those codecs are implemented here.
 */
import { Buffer } from "node:buffer";
import { constants, createGunzip, createZstdDecompress, gzipSync, zstdCompressSync } from "node:zlib";
import { limitReached } from "../../base/client.ts";
import { ErrorCode, unreachable } from "../../base/errors.ts";
import { decodeSync, reusingDecoder } from "../../deno_internals/zlib.ts";
import { Compression } from "./batch.ts";
import { lz4Compress, lz4Decompress } from "./codecs/lz4.ts";
import { snappyCompress, snappyDecompress } from "./codecs/snappy.ts";
import { zstdFrames } from "./codecs/zstd_frames.ts";
import { concatenate } from "./concatenate.ts";
import { type CompressionName, malformed, RecordsFault, tooLarge } from "./fault.ts";
import type { ScratchBuffer } from "./scratch_buffer.ts";

/** Default limit on the decompressed size of one batch: 128 MiB. */
export const MAX_UNPACKED_BYTES = 128 * 1024 * 1024;

const names: readonly CompressionName[] = ["none", "gzip", "snappy", "lz4", "zstd"];

/** Returns the name of a codec, or null for an unknown id. */
export function compressionName(kind: number): CompressionName | null {
  return names[kind] ?? null;
}

/** Whether `kind` (from the batch attributes) is a valid codec id. */
export function isKnownCompression(kind: number): kind is Compression {
  return kind >= Compression.none && kind <= Compression.zstd;
}

/** Options of {@link compress} and {@link decompress}. */
export interface CompressionOptions {
  /** Magic 0 clients compute the LZ4 frame's header checksum over too many bytes (KIP-57). */
  lz4BrokenHeaderChecksum?: boolean;
  /** Level for gzip (1–9) and zstd (−131072–22). Defaults to the library's level. The lz4 encoder has only one. */
  level?: number;
  /** Scratch memory that may back the result. */
  scratch?: ScratchBuffer | undefined;
  /** Called by {@link decompress} for input that it reads, but that the Java consumer or librdkafka does not. */
  onUnportable?: () => void;
}

/** Compresses `bytes` as Kafka's own clients do. */
export function compress(kind: Compression, bytes: Uint8Array, options: CompressionOptions = {}): Uint8Array {
  switch (kind) {
    case Compression.none:
      return bytes;
    case Compression.gzip:
      return plain(gzipSync(bytes, options.level === undefined ? {} : { level: options.level }));
    case Compression.snappy:
      return snappyCompress(bytes);
    case Compression.lz4:
      return lz4Compress(bytes, options.lz4BrokenHeaderChecksum ?? false, options.scratch);
    case Compression.zstd:
      return plain(zstdCompressSync(bytes, zstdOptions(bytes.length, options.level)));
    default:
      return unreachable(kind);
  }
}

/**
 * Decompresses `bytes` to at most `maxBytes`. Uncompressed input is returned without copying. Faults are
 * UNSUPPORTED_COMPRESSION_TYPE for an unknown codec, otherwise INVALID_RECORD.
 */
export function decompress(
  kind: number,
  bytes: Uint8Array,
  maxBytes: number,
  options: CompressionOptions = {},
): Uint8Array | RecordsFault {
  if (!isKnownCompression(kind)) {
    return new RecordsFault(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, `Unknown compression type ${kind}`);
  }
  const { scratch, onUnportable } = options;
  switch (kind) {
    case Compression.none:
      return bytes;
    case Compression.gzip:
      return gzipDecompress(bytes, maxBytes, options);
    case Compression.snappy:
      return snappyDecompress(bytes, maxBytes, scratch, onUnportable);
    case Compression.lz4:
      return lz4Decompress(bytes, maxBytes, options.lz4BrokenHeaderChecksum ?? false, scratch, onUnportable);
    case Compression.zstd:
      return zstdDecompress(bytes, maxBytes, scratch);
    default:
      return unreachable(kind);
  }
}

/** The window of zstd's default level, 2 MiB. It bounds the encoder's tables at every level, to about 32 MiB. */
const ZSTD_WINDOW_LOG = 21;
const DEFAULT_ZSTD_LEVEL = 3;

interface ZstdOptions {
  readonly pledgedSrcSize: number;
  readonly params: Record<number, number>;
}

function zstdOptions(inputBytes: number, level: number = DEFAULT_ZSTD_LEVEL): ZstdOptions {
  return {
    // The runtime streams its input. Unless zstd is told the size, it builds its largest tables for every batch.
    pledgedSrcSize: inputBytes,
    params: {
      // The runtime takes −1 for a parameter that is not set.
      [constants.ZSTD_c_compressionLevel]: level === -1 ? -2 : level,
      [constants.ZSTD_c_windowLog]: ZSTD_WINDOW_LOG,
    },
  };
}

/** Bytes by which the runtime's decoders grow their output. */
const CHUNK_BYTES = 64 * 1024;
/** Scratch memory that a decoder starts with: enough for a typical batch. */
const SCRATCH_CHUNK_BYTES = 1152 * 1024;

/** Allocating the output of every produced batch would make V8 collect the whole heap many times a second. */
function decodeAll(
  create: (options: object) => unknown,
  bytes: Uint8Array,
  limits: object,
  scratch?: ScratchBuffer,
): Uint8Array {
  const decoder = create({ ...limits, chunkSize: scratch ? constants.Z_MIN_CHUNK : CHUNK_BYTES });
  return decodeSync(decoder, bytes, scratch?.take(SCRATCH_CHUNK_BYTES));
}

function gzipDecompress(bytes: Uint8Array, maxBytes: number, options: CompressionOptions): Uint8Array | RecordsFault {
  const limits = { maxOutputLength: maxBytes };
  const unpacked = catching("gzip", maxBytes, () => decodeAll(createGunzip, bytes, limits, options.scratch));
  if (unpacked instanceof RecordsFault) return unpacked;
  if (!isOneGzipMember(bytes, unpacked.length)) options.onUnportable?.();
  return unpacked;
}

/** ID1, ID2 and CM of RFC 1952. */
const GZIP_MAGIC = Uint8Array.of(0x1f, 0x8b, 8);
const MIN_GZIP_MEMBER_BYTES = 20;

/**
 * librdkafka reads only the first member, and skips the records of others. A member ends with its size, so a second one
 * shows as the magic bytes after a possible size. A chance match only costs a recompression.
 */
function isOneGzipMember(bytes: Uint8Array, unpackedBytes: number): boolean {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (buffer.length < MIN_GZIP_MEMBER_BYTES || buffer.readUInt32LE(buffer.length - 4) !== unpackedBytes) return false;
  for (let at = MIN_GZIP_MEMBER_BYTES; (at = bytes.indexOf(GZIP_MAGIC[0], at)) >= 0; at++) {
    const isMagic = bytes[at + 1] === GZIP_MAGIC[1] && bytes[at + 2] === GZIP_MAGIC[2];
    if (isMagic && buffer.readUInt32LE(at - 4) <= unpackedBytes) return false;
  }
  return true;
}

function zstdDecompress(bytes: Uint8Array, maxBytes: number, scratch?: ScratchBuffer): Uint8Array | RecordsFault {
  const frames = zstdFrames(bytes);
  if (frames instanceof RecordsFault) return frames;
  if (frames.length > MAX_ZSTD_FRAMES) {
    limitReached("the bound on zstd frames");
    return malformed("zstd", `more than ${MAX_ZSTD_FRAMES} frames`);
  }
  const parts: Uint8Array[] = [];
  let total = 0;
  for (const frame of frames) {
    const maxOutputLength = Math.max(1, maxBytes - total);
    const part = catching(
      "zstd",
      maxBytes,
      () =>
        scratch && frames.length === 1
          ? decodeZstdInto(frame.bytes, scratch.take(SCRATCH_CHUNK_BYTES), maxOutputLength)
          : decodeAll(createZstdDecompress, frame.bytes, { maxOutputLength, ...ZSTD_LIMITS }),
    );
    if (part instanceof RecordsFault) return part;
    if (frame.contentBytes !== null && frame.contentBytes !== part.length) return malformed("zstd", "short content");
    total += part.length;
    if (total > maxBytes) return tooLarge(maxBytes);
    parts.push(part);
  }
  return concatenate(parts);
}

/**
 * Clients write one frame, or one per flush. Even an empty frame costs a chunk of memory and about 50 µs, and 1 MB can
 * hold 100,000 of them.
 */
const MAX_ZSTD_FRAMES = 1024;

/** Largest accepted zstd window (log₂ of its size): zstd's default limit, 128 MiB. */
const MAX_ZSTD_WINDOW_LOG = 27;
const ZSTD_LIMITS = { params: { [constants.ZSTD_d_windowLogMax]: MAX_ZSTD_WINDOW_LOG } };
const decodeZstdInto = reusingDecoder(() => createZstdDecompress(ZSTD_LIMITS));

function catching(codec: CompressionName, maxBytes: number, run: () => Uint8Array): Uint8Array | RecordsFault {
  try {
    return plain(run());
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    const isBomb = (error as Error & { code?: unknown }).code === "ERR_BUFFER_TOO_LARGE";
    return isBomb ? tooLarge(maxBytes) : malformed(codec, error.message);
  }
}

/** Returns a plain Uint8Array view, because `slice` on a Node Buffer does not copy. */
function plain(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
