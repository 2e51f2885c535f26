/** Runs each confirmation once. A browser repeats a request whose answer was lost, and must then get the first outcome. */

const MAX_REMEMBERED = 256;

export class Confirmations<Outcome> {
  readonly #prefix = crypto.randomUUID();
  #count = 0;
  /** The oldest comes first. */
  readonly #outcomes = new Map<string, Promise<Outcome>>();

  /** Returns the ID for the confirmation of a new preview. */
  newId(): string {
    return `${this.#prefix}-${++this.#count}`;
  }

  /** @param run is told whether this may be a repetition, since another console or an earlier run made the preview */
  once(id: string, run: (mayRepeat: boolean) => Promise<Outcome>): Promise<Outcome> {
    const outcome = this.#outcomes.get(id) ?? run(!id.startsWith(this.#prefix));
    this.#outcomes.set(id, outcome);
    if (this.#outcomes.size > MAX_REMEMBERED) this.#outcomes.delete(this.#outcomes.keys().next().value!);
    return outcome;
  }
}
