/**
 * Responses that the browser takes piece by piece: searches, and answers too large to pass the broker's event loop at
 * once. Such responses hold memory until they are read, so slots are limited, and one user gets half at most.
 */

import { jsonReply, type Reply } from "../gateway/calls.ts";

const SLOTS = 32;
/** A response takes one slot for this many bytes. */
const SLOT_BYTES = 16 << 20;
const PIECE_BYTES = 256 << 10;
/** A stream is cancelled if the browser takes nothing for this long. */
const UNREAD_MS = 60_000;
const END: Reply = { status: 200, type: "", body: "" };

type Pieces = AsyncGenerator<Reply["body"], void> | Generator<Reply["body"], void>;

function* piecesOf(bytes: Uint8Array): Generator<Reply["body"], void> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.slice(at, at + PIECE_BYTES);
}

export class Streams {
  readonly #open = new Map<number, { pieces: Pieces; user: string | null; slots: number; askedMs: number }>();

  constructor() {
    setInterval(() => {
      for (const [stream, { askedMs }] of this.#open) if (performance.now() - askedMs > UNREAD_MS) this.cancel(stream);
    }, UNREAD_MS);
  }

  /** Returns the start of the response, or a refusal if all slots are taken. */
  start(stream: number, user: string | null, type: string, pieces: Pieces, slots = 1): Reply {
    const all = [...this.#open.values()];
    const needed = (some: typeof all) => some.reduce((sum, one) => sum + one.slots, slots);
    if (needed(all) > SLOTS || needed(all.filter((one) => one.user === user)) > SLOTS / 2) {
      return jsonReply({ error: "too many searches and downloads are running" }, 503);
    }
    this.#open.set(stream, { pieces, user, slots, askedMs: performance.now() });
    return { ...END, type, stream };
  }

  /** Returns a value as JSON: at once if it is small, and otherwise as a stream. */
  json(stream: number, user: string | null, value: unknown): Reply {
    const reply = jsonReply(value);
    if (reply.body.length <= PIECE_BYTES) return reply;
    const bytes = new TextEncoder().encode(reply.body);
    return this.start(stream, user, reply.type, piecesOf(bytes), Math.ceil(bytes.length / SLOT_BYTES));
  }

  async next(stream: number): Promise<Reply> {
    const open = this.#open.get(stream);
    if (open === undefined) return END;
    open.askedMs = performance.now();
    const { done, value } = await open.pieces.next();
    return done ? this.cancel(stream) : { ...END, body: value, stream };
  }

  cancel(stream: number): Reply {
    void this.#open.get(stream)?.pieces.return();
    this.#open.delete(stream);
    return END;
  }
}
