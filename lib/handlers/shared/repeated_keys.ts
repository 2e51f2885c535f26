/** Finds what a request names more than once. */

/** Returns the keys that several items have. */
export function repeatedKeys<T>(items: readonly T[], keyOf: (item: T) => string): ReadonlySet<string> {
  const [seen, repeated] = [new Set<string>(), new Set<string>()];
  for (const key of items.map(keyOf)) (seen.has(key) ? repeated : seen).add(key);
  return repeated;
}
