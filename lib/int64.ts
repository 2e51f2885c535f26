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
