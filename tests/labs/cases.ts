/** A lab is slow to start, so its cases are the steps of one test, which `--filter` cannot select. */

const pattern = new RegExp(Deno.env.get("KAAS_TEST_CASES") ?? "");

/** Returns the cases whose names match the regular expression in `KAAS_TEST_CASES`, or all if that is not set. */
export function chosenCases<Case>(cases: Readonly<Record<string, Case>>): [string, Case][] {
  return Object.entries(cases).filter(([name]) => pattern.test(name));
}

/**
 * Runs each case as a step, in a lab that the cases share. A failed case may leave a machine without power or network,
 * so the cases after it get a new lab.
 *
 * @param start starts a lab, and adds to `cleanup` what takes the lab down
 * @param printLogs prints the logs that explain a failure
 */
export async function runCases<Lab, Case>(
  test: Deno.TestContext,
  cases: readonly (readonly [string, Case])[],
  { start, run, printLogs }: {
    start(cleanup: AsyncDisposableStack): Promise<Lab>;
    run(lab: Lab, labCase: Case): Promise<void>;
    printLogs(lab: Lab): void | Promise<void>;
  },
): Promise<void> {
  const remaining = [...cases];
  while (remaining.length > 0) {
    await using cleanup = new AsyncDisposableStack();
    const lab = await start(cleanup);
    let hasPassed = true;
    while (hasPassed && remaining.length > 0) {
      const [name, labCase] = remaining.shift()!;
      hasPassed = await test.step(name, () =>
        run(lab, labCase).catch((error) => {
          // Deno reports errors only at the end of the file, which a later timeout would prevent.
          console.error(error);
          throw error;
        }));
    }
    if (!hasPassed) await printLogs(lab);
  }
}
