/** Runs tasks with the same key one after the other, and tasks with different keys concurrently. */
export class KeyedQueue<Key = string> {
  readonly #last = new Map<Key, Promise<void>>();

  /** Returns whether a task of this key is running or waiting. */
  isBusy(key: Key): boolean {
    return this.#last.has(key);
  }

  /** Starts `task` when all earlier tasks of this key have settled. */
  run<T>(key: Key, task: () => Promise<T>): Promise<T> {
    const running = (this.#last.get(key) ?? Promise.resolve()).then(task);
    const forget = () => {
      if (this.#last.get(key) === settled) this.#last.delete(key);
    };
    const settled = running.then(forget, forget);
    this.#last.set(key, settled);
    return running;
  }
}
