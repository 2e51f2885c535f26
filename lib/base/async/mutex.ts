/** Mutual exclusion for asynchronous operations. */

/** Runs operations one at a time, in call order. A failed operation does not affect the next. */
export class Mutex {
  #pending = 0;
  #last: Promise<void> = Promise.resolve();

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  /** Resolves when all operations so far have ended. */
  get settled(): Promise<void> {
    return this.#last;
  }

  /** Runs `operation` after all earlier operations, or within this call if the mutex is idle. */
  async run<T>(operation: () => T | Promise<T>): Promise<T> {
    const previous = this.#last;
    const { promise, resolve: release } = Promise.withResolvers<void>();
    this.#last = promise;
    try {
      if (this.#pending++ > 0) await previous;
      return await operation();
    } finally {
      this.#pending--;
      release();
    }
  }
}

/** A {@link Mutex} for each key. Idle keys take no memory. */
export class KeyedMutex<Key = string> {
  readonly #mutexes = new Map<Key, Mutex>();

  /** Returns whether an operation of this key is running or waiting. */
  isBusy(key: Key): boolean {
    return this.#mutexes.has(key);
  }

  /** Runs `operation` after all earlier operations of this key. */
  async run<T>(key: Key, operation: () => T | Promise<T>): Promise<T> {
    const mutex = this.#mutexes.get(key) ?? new Mutex();
    this.#mutexes.set(key, mutex);
    try {
      return await mutex.run(operation);
    } finally {
      if (this.#mutexes.get(key)?.isIdle) this.#mutexes.delete(key);
    }
  }
}
