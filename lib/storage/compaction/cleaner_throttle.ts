/** The cleaner thread's throttle settings. They are in shared memory, so neither thread has to handle messages. */

/** No volume is faster, in bytes per second, so a higher limit means no limit. */
const HIGHEST_LIMIT = 2 ** 32 - 1;

const LIMIT = 0;
const IS_SERVING = 1;
const IS_ENDING = 2;

export class CleanerThrottle {
  readonly #words: Uint32Array<SharedArrayBuffer>;

  /** @param memory the cleaner thread passes the `memory` of the main thread's instance, to share its settings */
  constructor(readonly memory: SharedArrayBuffer = new SharedArrayBuffer(3 * 4)) {
    this.#words = new Uint32Array(memory);
  }

  get bytesPerSecond(): number {
    return Atomics.load(this.#words, LIMIT);
  }

  set bytesPerSecond(limit: number) {
    Atomics.store(this.#words, LIMIT, Math.min(Math.max(1, limit), HIGHEST_LIMIT));
  }

  /** Whether the broker is currently serving requests. */
  get isServing(): boolean {
    return Atomics.load(this.#words, IS_SERVING) === 1;
  }

  set isServing(is: boolean) {
    Atomics.store(this.#words, IS_SERVING, is ? 1 : 0);
  }

  /** Whether the pass was cancelled. */
  get isEnding(): boolean {
    return Atomics.load(this.#words, IS_ENDING) === 1;
  }

  set isEnding(is: boolean) {
    Atomics.store(this.#words, IS_ENDING, is ? 1 : 0);
  }
}
