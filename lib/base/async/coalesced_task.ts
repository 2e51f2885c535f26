/**
 * Coalesces an operation that many ask for at once, such as the sync of a busy folder: all calls made while it is in
 * flight share the next run.
 *
 * Invariant: a call is settled only by a run that started after the call.
 */

export class CoalescedTask<T> {
  readonly #running = new Map<string, Promise<unknown>>();
  /** The runs that start when the current runs have finished. */
  readonly #next = new Map<string, Promise<T>>();

  constructor(private readonly operation: (path: string) => Promise<T>) {}

  /** Runs the operation for `path`. A failure affects only the callers of that run. */
  run(path: string): Promise<T> {
    let next = this.#next.get(path);
    if (next === undefined) this.#next.set(path, next = this.#runNext(path));
    return next;
  }

  async #runNext(path: string): Promise<T> {
    await this.#running.get(path);
    this.#next.delete(path);
    const run = this.operation(path);
    const forget = () => this.#running.delete(path);
    this.#running.set(path, run.then(forget, forget));
    return await run;
  }
}
