/** A lab is slow to start, so its cases are the steps of one test, which `--filter` cannot select. */

const pattern = new RegExp(Deno.env.get("KAAS_TEST_CASES") ?? "");

/** Returns the cases whose names match the regular expression in `KAAS_TEST_CASES`, or all if that is not set. */
export function chosenCases<Case>(cases: Readonly<Record<string, Case>>): [string, Case][] {
  return Object.entries(cases).filter(([name]) => pattern.test(name));
}
