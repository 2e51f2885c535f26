/** What sets the pace of the cleaner's thread, in memory that its owner shares with it: neither needs to listen to the other. */

/** No volume moves more bytes in a second: a higher limit is as good as none. */
const HIGHEST_LIMIT = 2 ** 32 - 1;

const LIMIT = 0;
const IS_SERVING = 1;
const IS_ENDING = 2;

export class CleanerThrottle {
  readonly #words: Uint32Array<SharedArrayBuffer>;

  /** @param memory that of the owner's conditions, in the other thread */
  constructor(readonly memory: SharedArrayBuffer = new SharedArrayBuffer(3 * 4)) {
    this.#words = new Uint32Array(memory);
  }

  get bytesPerSecond(): number {
    return Atomics.load(this.#words, LIMIT);
  }

  set bytesPerSecond(limit: number) {
    Atomics.store(this.#words, LIMIT, Math.min(Math.max(1, limit), HIGHEST_LIMIT));
  }

  /** Whether clients are served at present. */
  get isServing(): boolean {
    return Atomics.load(this.#words, IS_SERVING) === 1;
  }

  set isServing(is: boolean) {
    Atomics.store(this.#words, IS_SERVING, is ? 1 : 0);
  }

  /** Whether the pass is to end. */
  get isEnding(): boolean {
    return Atomics.load(this.#words, IS_ENDING) === 1;
  }

  set isEnding(is: boolean) {
    Atomics.store(this.#words, IS_ENDING, is ? 1 : 0);
  }
}
