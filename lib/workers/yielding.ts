/**
 * Turns for work that one client causes and nobody can interrupt: a batch of 100 KiB may unpack to 128 MiB, and a request
 * may name a hundred of them. Whoever has such work asks for {@link Yielder.turn} before each piece. After a long piece
 * everything else has its turn first, sockets included, and of several that wait one goes on at a time.
 */
import { othersTurn } from "../clock.ts";

/** A piece that took less, in ms, keeps nobody waiting. */
const LONG_MS = 5;

/** See the file's head. */
export class Yielder {
  readonly #othersTurn: () => Promise<void>;
  #isOwed = false;
  #last: Promise<void> = Promise.resolve();

  constructor(beforeNext: () => Promise<void> = othersTurn) {
    this.#othersTurn = beforeNext;
  }

  /** Null where the next piece may begin at once; else resolves when it may. */
  turn(): Promise<void> | null {
    if (!this.#isOwed) return null;
    return this.#last = this.#last.then(this.#othersTurn).then(() => {
      this.#isOwed = false;
    });
  }

  /** Takes note of a piece that took `ms`. */
  worked(ms: number): void {
    if (ms >= LONG_MS) this.#isOwed = true;
  }
}

/** So many items of a request are begun without a turn for others. */
const AT_ONCE = 1000;

/** The items of one request, in lists inside lists: there may be hundreds of thousands. One for each request. */
export class YieldingItems {
  readonly #turns = new Yielder();
  #begun = 0;

  /** As `Promise.all(items.map(run))`, but others have their turn now and then while the request's items are begun. */
  async map<T, R>(items: readonly T[], run: (item: T) => R | Promise<R>): Promise<R[]> {
    const parts: Promise<R[]>[] = [];
    for (let start = 0; start < items.length; start += AT_ONCE) {
      const turn = this.#turns.turn();
      if (turn !== null) await turn;
      const some = items.slice(start, start + AT_ONCE);
      this.#begun += some.length;
      if (this.#begun >= AT_ONCE) {
        this.#begun = 0;
        this.#turns.worked(Infinity);
      }
      const part = Promise.all(some.map(run));
      // It may fail before it is waited for.
      part.catch(() => {});
      parts.push(part);
    }
    return (await Promise.all(parts)).flat();
  }
}
