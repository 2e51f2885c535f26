/**
 * Answers that are too large to pass the broker's event loop at once, and that the browser takes piece by piece. They
 * hold memory until they are read. The gateway charges for it, and cancels what nobody reads.
 */

import { jsonReply, type Reply } from "../gateway/calls.ts";

const PIECE_BYTES = 256 << 10;
const END: Reply = { status: 200, type: "", body: "" };

type Pieces = Generator<Reply["body"], void>;

function* piecesOf(bytes: Uint8Array): Pieces {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.slice(at, at + PIECE_BYTES);
  // Free the buffer without waiting for garbage collection, because the memory budget stops counting it now.
  (bytes.buffer as ArrayBuffer).transfer(0);
}

export class Streams {
  readonly #open = new Map<number, Pieces>();

  /** Returns a value as JSON: at once if it is small, and otherwise as a stream. */
  json(stream: number, value: unknown): Reply {
    const reply = jsonReply(value);
    if (reply.body.length <= PIECE_BYTES) return reply;
    const bytes = new TextEncoder().encode(reply.body);
    this.#open.set(stream, piecesOf(bytes));
    return { ...END, type: reply.type, stream, heldBytes: bytes.length };
  }

  next(stream: number): Reply {
    const open = this.#open.get(stream);
    if (open === undefined) return END;
    const { done, value } = open.next();
    return done ? this.cancel(stream) : { ...END, body: value, stream };
  }

  cancel(stream: number): Reply {
    this.#open.delete(stream);
    return END;
  }
}
