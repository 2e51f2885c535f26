/** Exact 64-bit integers that cost nothing while they are small. */

/**
 * A signed 64-bit integer: a number if it is a safe integer, otherwise a bigint. Each value has one representation, so
 * `===`, `<` and `>` are exact. Arithmetic needs {@link addInt64} or bigints.
 */
export type Int64 = number | bigint;

/** Returns the {@link Int64} for `value`, wrapping around like a Java long. */
export function toInt64(value: bigint): Int64 {
  const wrapped = BigInt.asIntN(64, value);
  const small = Number(wrapped);
  return Number.isSafeInteger(small) ? small : wrapped;
}

/** Returns `a + b`, wrapping around like a Java long. */
export function addInt64(a: Int64, b: Int64): Int64 {
  if (typeof a === "number" && typeof b === "number" && Number.isSafeInteger(a + b)) return a + b;
  return toInt64(BigInt(a) + BigInt(b));
}

/** The largest 64-bit integer. */
export const MAX_INT64 = 2n ** 63n - 1n;

/** JSON with access to source text, which TypeScript does not declare yet. */
const sourceJson = JSON as unknown as {
  parse(text: string, reviver: (key: string, value: unknown, context: { source: string }) => unknown): unknown;
  rawJSON(text: string): unknown;
};

/** Like `JSON.parse`, but integers that are not safe become bigints. */
export function parseExactJson(text: string): unknown {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  return sourceJson.parse(
    text,
    (_, value, { source }) =>
      typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value,
  );
}

/** Like `JSON.stringify`, but writes bigints as numbers with all their digits. */
export function exactJson(value: unknown, indent?: number): string {
  return JSON.stringify(value, (_, part) => typeof part === "bigint" ? sourceJson.rawJSON(`${part}`) : part, indent);
}
