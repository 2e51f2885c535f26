/**
 * Reads files that a person names, which may be pipes: `-`, `/dev/stdin`, or a shell's `<(…)`. Deno opens most of those
 * names only with all permissions.
 */

import { Buffer } from "node:buffer";

/** For key stores, schemas and lists. */
export const LARGE_FILE_MIB = 16;
/** For settings and secrets. */
const SMALL_FILE_MIB = 1;
const CHUNK_BYTES = 1024 * 1024;

/** The content of each pipe, by path. A pipe can be read only once, but a token file is read at each authentication. */
const pipes = new Map<string, Promise<Uint8Array>>();

/** Returns `-` for any name of standard input, and otherwise a name that Deno may open. */
export function inputPath(path: string): string {
  const direct = path.replace(/^\/proc\/self\/fd\//, "/dev/fd/");
  return direct === "/dev/stdin" || direct === "/dev/fd/0" ? "-" : direct;
}

/** Returns whether a path names a file descriptor of this process, so that no other process can use the path. */
export function isDescriptor(path: string): boolean {
  return /^(-|\/dev\/fd\/\d+)$/.test(inputPath(path));
}

/** Returns all bytes of a file or pipe. @throws {Error} as `Deno.readFile` does, or if there are more than `maxMiB` */
export function readInput(given: string, maxMiB = LARGE_FILE_MIB): Promise<Uint8Array> {
  const path = inputPath(given);
  if (!isDescriptor(path)) return joinedUpTo(inputChunks(path), maxMiB);
  if (!pipes.has(path)) pipes.set(path, joinedUpTo(inputChunks(path), maxMiB));
  return pipes.get(path)!;
}

/** Like {@link readInput}, for text. @throws {Error} also as `decodeText` does */
export async function readInputText(path: string, maxMiB = SMALL_FILE_MIB): Promise<string> {
  const bytes = await readInput(path, maxMiB);
  const { decodeText } = await import("../../base/text_decoding.ts");
  return decodeText(bytes);
}

/** Yields the bytes of a file, or of standard input for `-`, as they arrive. @throws the system error */
export async function* inputChunks(path: string): AsyncGenerator<Uint8Array> {
  using file = path === "-" ? null : await Deno.open(path);
  let buffer = new Uint8Array(CHUNK_BYTES);
  const read = (): Promise<number | null> => (file ?? Deno.stdin).read(buffer);
  for (let count = await read(); count !== null;) {
    if (count < buffer.length) {
      yield buffer.slice(0, count);
      count = await read();
      continue;
    }
    // A full buffer is not copied, and more is likely to follow, so that is read while this one is in use.
    const full = buffer;
    buffer = new Uint8Array(CHUNK_BYTES);
    const coming = read();
    coming.catch(() => {});
    yield full;
    count = await coming;
  }
}

/** Joins chunks. Counts while it reads, since pipes and devices have no size. @throws {RangeError} above `maxMiB` */
export async function joinedUpTo(chunks: AsyncIterable<Uint8Array>, maxMiB: number): Promise<Uint8Array> {
  const read: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of chunks) {
    size += chunk.length;
    if (size > maxMiB * 2 ** 20) throw new RangeError(`it is larger than the limit of ${maxMiB} MiB`);
    read.push(chunk);
  }
  return new Uint8Array(Buffer.concat(read));
}
