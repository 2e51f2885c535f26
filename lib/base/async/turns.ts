/** Runs asynchronous operations one at a time, in call order. */

/** A queue of operations. One that fails does not affect the next. */
export class Turns {
  #pending = 0;
  #last: Promise<void> = Promise.resolve();
  readonly #ended = () => void this.#pending--;

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  /** Resolves when all operations so far have ended. */
  get settled(): Promise<void> {
    return this.#last;
  }

  /** Runs `operation` after all earlier ones; at once if there are none. */
  run<T>(operation: () => Promise<T>): Promise<T> {
    const turn = this.#pending === 0 ? operation() : this.#last.then(operation);
    this.#pending++;
    this.#last = turn.then(this.#ended, this.#ended);
    return turn;
  }
}
