/**
 * Responses that the browser takes piece by piece: searches, and answers too large to pass the broker's event loop at
 * once. Such responses hold memory until they are read. The gateway charges for it, and cancels what nobody reads.
 */

import { jsonReply, type Reply } from "../gateway/calls.ts";

const PIECE_BYTES = 256 << 10;
const END: Reply = { status: 200, type: "", body: "" };

type Pieces = AsyncGenerator<Reply["body"], void> | Generator<Reply["body"], void>;

function* piecesOf(bytes: Uint8Array): Generator<Reply["body"], void> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.slice(at, at + PIECE_BYTES);
  // Free the buffer without waiting for garbage collection, because the memory budget stops counting it now.
  (bytes.buffer as ArrayBuffer).transfer(0);
}

export class Streams {
  readonly #open = new Map<number, Pieces>();

  /** Returns the start of the response. */
  start(stream: number, type: string, pieces: Pieces): Reply {
    this.#open.set(stream, pieces);
    return { ...END, type, stream };
  }

  /** Returns a value as JSON: at once if it is small, and otherwise as a stream. */
  json(stream: number, value: unknown): Reply {
    const reply = jsonReply(value);
    if (reply.body.length <= PIECE_BYTES) return reply;
    const bytes = new TextEncoder().encode(reply.body);
    return { ...this.start(stream, reply.type, piecesOf(bytes)), heldBytes: bytes.length };
  }

  async next(stream: number): Promise<Reply> {
    const open = this.#open.get(stream);
    if (open === undefined) return END;
    const { done, value } = await open.next();
    return done ? this.cancel(stream) : { ...END, body: value, stream };
  }

  cancel(stream: number): Reply {
    void this.#open.get(stream)?.return();
    this.#open.delete(stream);
    return END;
  }
}
