/** What a dialog has shown of the cluster. Typing discards none of it: a fact gives way only when the person is told. */

import type { Basis, Changes, Preview } from "../api.ts";
import { preview } from "./server.ts";

type Input = Changes[keyof Changes];

/** A preview, and the JSON of the input that it is for. */
export type Previewed = Preview & { readonly inputKey: string };

export class DialogBasis {
  readonly #facts = new Map<string, Basis[number]>();
  #last: Previewed | undefined;

  /** @param opening what the page showed when the dialog was opened, which may be long before its first preview */
  constructor(private readonly name: keyof Changes, opening: Basis) {
    for (const fact of opening) this.#facts.set(fact.name, fact);
  }

  /** Returns a preview whose `changes` say how it differs from all that was shown. */
  async preview(input: Input): Promise<Previewed> {
    const inputKey = JSON.stringify(input);
    const state = this.#last?.inputKey === inputKey ? this.#last.state : { basis: [...this.#facts.values()] };
    return { ...await preview(this.name, input, { state } as Preview), inputKey };
  }

  /** Call this when a preview is shown together with its `changes`. */
  adopt(shown: Previewed): void {
    this.#last = shown;
    for (const fact of shown.state.basis) this.#facts.set(fact.name, fact);
  }
}
