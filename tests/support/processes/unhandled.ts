/** Collects the errors that a broker would log as unexpected, and that would otherwise end the test. */
export class Unhandled implements Disposable {
  readonly errors: unknown[] = [];
  readonly #listener = (event: ErrorEvent) => {
    event.preventDefault();
    this.errors.push(event.error);
  };

  constructor() {
    addEventListener("error", this.#listener);
  }

  [Symbol.dispose](): void {
    removeEventListener("error", this.#listener);
  }
}
