/** Operations on a volume side by side, of which none outlives the others' failure. */

/** Resolves when all of them have ended, to their values; only then throws what the first in their order threw that failed. */
export async function settleAll<Values extends readonly unknown[]>(
  operations: readonly [...{ [Key in keyof Values]: Promise<Values[Key]> }],
): Promise<Values> {
  const values: unknown[] = [];
  for (const outcome of await Promise.allSettled<unknown>(operations)) {
    if (outcome.status === "rejected") throw outcome.reason;
    values.push(outcome.value);
  }
  return values as unknown as Values;
}
