/** The test module of a batch. Loads the test files in its arguments, and puts each file's path before its tests' names. */

import { pathToFileURL } from "node:url";

const register = Deno.test;

for (const file of Deno.args) {
  // Hooks such as `Deno.test.beforeAll` are left out, because they would apply to the tests of all files.
  Reflect.set(Deno, "test", (test: string | Deno.TestDefinition, ...rest: unknown[]) => {
    const named = typeof test === "string" ? `${file}: ${test}` : { ...test, name: `${file}: ${test.name}` };
    Reflect.apply(register, Deno, [named, ...rest]);
  });
  await import(pathToFileURL(file).href);
}
