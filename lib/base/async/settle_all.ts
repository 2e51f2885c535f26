/** Runs disk operations in parallel; rejects only when all have settled. */

/** Waits for all operations to settle. Then returns their values, or throws the first error in list order. */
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
