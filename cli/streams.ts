/** Bytes that a command reads and writes. Unlike with messages on the terminal, failures matter here. */

import { fstatSync } from "node:fs";
import { CommandFailure } from "../lib/base/command_errors.ts";
import { errorText } from "../lib/base/observability/logger.ts";
import { inputChunks, inputPath, isDescriptor } from "../lib/volume/disk/input_file.ts";

/** A file or standard input. It is opened when its chunks are read. */
export interface Input {
  readonly name: string;
  /** In bytes; `Infinity` if unknown. */
  readonly size: number;
  readonly isTerminal: boolean;
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** Failures are thrown as {@link CommandFailure}. */
export interface Streams {
  /** `-` is standard input. */
  readonly input: (path: string) => Promise<Input>;
  /** Writes to standard output. Returns false if its reader has gone, as `head` does. */
  readonly write: (bytes: Uint8Array) => Promise<boolean>;
  readonly outIsFile: () => boolean;
  readonly outIsPipe: () => boolean;
}

/** The streams of this process. */
export const processStreams: Streams = {
  async input(given) {
    const path = inputPath(given);
    const chunks = chunksOf(path);
    if (path === "-") return { name: "standard input", size: Infinity, isTerminal: Deno.stdin.isTerminal(), chunks };
    if (isDescriptor(path)) return { name: path, size: Infinity, isTerminal: false, chunks };
    const { isFile, size } = await Deno.stat(path).catch((error) => unreadable(path, error));
    return { name: path, size: isFile ? size : Infinity, isTerminal: false, chunks };
  },
  async write(bytes) {
    try {
      // A file waits for no reader, so it is not worth a trip to another thread.
      const method = outKind() === "file" ? "writeSync" : "write";
      for (let at = 0; at < bytes.length;) at += await Deno.stdout[method](bytes.subarray(at));
      return true;
    } catch (error) {
      if (error instanceof Deno.errors.BrokenPipe) return false;
      throw new CommandFailure(`cannot write the output: ${errorText(error)}`);
    }
  },
  outIsFile: () => outKind() === "file",
  outIsPipe: () => outKind() === "pipe",
};

let knownOutKind: "file" | "pipe" | "device" | undefined;

function outKind(): NonNullable<typeof knownOutKind> {
  if (knownOutKind !== undefined) return knownOutKind;
  try {
    const stats = fstatSync(1);
    return knownOutKind = stats.isFile() ? "file" : stats.isFIFO() ? "pipe" : "device";
  } catch {
    // On Windows, Deno's fstat works only for files.
    return knownOutKind = Deno.stdout.isTerminal() ? "device" : "pipe";
  }
}

async function* chunksOf(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* inputChunks(path);
  } catch (error) {
    unreadable(path, error);
  }
}

function unreadable(path: string, error: unknown): never {
  throw new CommandFailure(`cannot read ${path}: ${errorText(error, { forPeople: true })}`, { cause: error });
}
