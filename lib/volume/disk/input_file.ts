/**
 * Reads files that a person names, which may be pipes: `-`, `/dev/stdin`, or a shell's `<(…)`. Deno opens most of those
 * names only with all permissions.
 */

import { Buffer } from "node:buffer";
import { decodeText } from "../../base/text_decoding.ts";

const MAX_INPUT_MIB = 16;
const CHUNK_BYTES = 64 * 1024;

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
export function readInput(given: string, maxMiB = MAX_INPUT_MIB): Promise<Uint8Array> {
  const path = inputPath(given);
  if (!isDescriptor(path)) return readUpTo(path, maxMiB);
  if (!pipes.has(path)) pipes.set(path, readUpTo(path, maxMiB));
  return pipes.get(path)!;
}

/** Like {@link readInput}, for text. @throws {Error} also as {@link decodeText} does */
export async function readInputText(path: string, maxMiB?: number): Promise<string> {
  return await decodeText(await readInput(path, maxMiB));
}

/** Counts while it reads, since pipes and devices have no size. */
async function readUpTo(path: string, maxMiB: number): Promise<Uint8Array> {
  using file = path === "-" ? null : await Deno.open(path);
  const buffer = new Uint8Array(CHUNK_BYTES);
  const chunks: Uint8Array[] = [];
  for (let size = 0, count; (count = await (file ?? Deno.stdin).read(buffer)) !== null;) {
    size += count;
    if (size > maxMiB * 2 ** 20) throw new Error(`it is larger than the limit of ${maxMiB} MiB`);
    chunks.push(buffer.slice(0, count));
  }
  return new Uint8Array(Buffer.concat(chunks));
}
