/** One promise for many pieces of work, which need none of their own. Like Go's `sync.WaitGroup`. */

export class Countdown {
  #count = 0;
  #zero: PromiseWithResolvers<void> | null = null;

  add(): void {
    this.#count++;
  }

  done(): void {
    if (--this.#count === 0) this.#zero?.resolve();
  }

  /** Returns null if all work is done, or else a promise for that. Call after the last {@link add}. */
  whenZero(): Promise<void> | null {
    return this.#count === 0 ? null : (this.#zero ??= Promise.withResolvers()).promise;
  }
}
