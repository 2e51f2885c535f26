/**
 * Remembers the verdicts of a comparison of recursive schemas. A pair that is met again inside its own comparison counts
 * as compatible. If the pair then fails, all that was concluded meanwhile is forgotten (Amadio and Cardelli, "Subtyping
 * recursive types").
 */

import { MAX_NAME_LENGTH, MAX_PROBLEMS, workLimit } from "./parsed_schema.ts";

/** A reason for incompatibility. `path` leads from the compared schemas to the field. */
export interface Problem {
  readonly path: string;
  readonly reason: string;
}

const NO_PROBLEMS: readonly Problem[] = [];

export class Comparison {
  readonly #spend = workLimit("steps are needed to compare the schemas");
  readonly #numbers = new Map<object, number>();
  readonly #verdicts = new Map<string, readonly Problem[]>();
  readonly #assumed: string[] = [];

  /** Returns the first problems that `compare` finds for these schemas. @throws {SchemaError} after too many calls */
  of(schemas: readonly object[], compare: () => Iterable<Problem>): readonly Problem[] {
    this.#spend(schemas.length);
    const numbers = this.#numbers;
    const key = schemas.map((one) => numbers.get(one) ?? numbers.set(one, numbers.size).size - 1).join();
    const known = this.#verdicts.get(key);
    if (known) return known;
    const mark = this.#assumed.push(key) - 1;
    this.#verdicts.set(key, NO_PROBLEMS);
    const problems = Iterator.from(compare()).take(MAX_PROBLEMS).toArray();
    if (problems.length === 0) return NO_PROBLEMS;
    this.#spend(problems.length);
    for (const doubtful of this.#assumed.splice(mark)) this.#verdicts.delete(doubtful);
    this.#verdicts.set(key, problems);
    return problems;
  }
}

export function problem(reason: string, path = ""): Problem {
  return { path, reason };
}

/** Puts `step` before the path of each problem. */
export function below(step: string, problems: readonly Problem[]): Problem[] {
  return problems.map(({ path, reason }) => ({ path: path.length > MAX_NAME_LENGTH ? path : step + path, reason }));
}

/** Formats problems as `FIELD: REASON`. */
export function problemTexts(root: string, problems: readonly Problem[]): string[] {
  return [...new Set(problems.map(({ path, reason }) => `${root}${path}: ${reason}`.slice(0, 2 * MAX_NAME_LENGTH)))];
}
