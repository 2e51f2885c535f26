/** Mutual exclusion for asynchronous operations. */

/** Shared by all idle mutexes, of which each partition has several. */
const IDLE = Promise.resolve();

/** Runs operations one at a time, in call order. A failed operation does not affect the next. */
export class Mutex {
  #pending = 0;
  #last = IDLE;

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  /** Resolves when all operations so far have ended. */
  get settled(): Promise<void> {
    return this.#last;
  }

  /**
   * Runs `operation` after all earlier operations, or within this call if the mutex is idle. A caller that awaits the
   * result resumes before the next operation starts.
   */
  run<T>(operation: () => T | Promise<T>): Promise<T> {
    const previous = this.#last;
    const released = Promise.withResolvers<void>();
    this.#last = released.promise;
    const running = this.#pending++ === 0 ? Promise.try(operation) : previous.then(operation);
    const release = () => {
      if (--this.#pending === 0) this.#last = IDLE;
      released.resolve();
    };
    running.then(release, release);
    return running;
  }
}

/** A {@link Mutex} at which keys take turns, so that a flood of operations delays only those of its own key. */
export class FairMutex {
  readonly #all = new Mutex();
  readonly #byKey = new KeyedMutex();

  isBusy(key: string): boolean {
    return this.#byKey.isBusy(key);
  }

  run<T>(key: string, operation: () => T | Promise<T>): Promise<T> {
    return this.#byKey.run(key, () => this.#all.run(operation));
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
  run<T>(key: Key, operation: () => T | Promise<T>): Promise<T> {
    const mutex = this.#mutexes.get(key) ?? new Mutex();
    this.#mutexes.set(key, mutex);
    const running = mutex.run(operation);
    const forget = () => mutex.isIdle && this.#mutexes.delete(key);
    running.then(forget, forget);
    return running;
  }
}
