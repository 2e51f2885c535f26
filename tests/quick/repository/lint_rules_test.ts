/** The house rules of `deno lint`, and their fixes. */

import assert from "node:assert/strict";
import plugin from "../../support/source/lint_rules.ts";

const problemsIn = (code: string) => Deno.lint.runPlugin(plugin, "sample.ts", code);

/** Returns the code with its only problem fixed; null if that has no fix. */
function fixed(code: string): string | null {
  const problems = problemsIn(code);
  assert.equal(problems.length, 1, code);
  const [fix] = problems[0].fix ?? [];
  return fix ? code.slice(0, fix.range[0]) + fix.text + code.slice(fix.range[1]) : null;
}

Deno.test("The lint rules inline a spread object literal, and allow other spreads", () => {
  assert.equal(fixed("f({ ...{ a, b: 1, }, c });"), "f({ a, b: 1, c });");
  assert.equal(fixed("f({ ...{}, c });"), null);
  assert.deepEqual(problemsIn("f({ ...a, ...b && { b }, ...c ? { c } : {} });"), []);
});

Deno.test("The lint rules split `const [a, b] = [x, y]` into separate declarations", () => {
  assert.equal(fixed("const [a, { b }] = [x, y()];"), "const a = x;\nconst { b } = y();");
  assert.equal(fixed("export const [a, b] = [1, 2];"), "export const a = 1;\nexport const b = 2;");
  assert.equal(fixed("for (let [a, b] = [1, 2];;);"), "for (let a = 1, b = 2;;);");
  assert.equal(fixed("const [a, b]: Pair = [[], []];"), null);
});

Deno.test("The lint rules split `[a, b] = [x, y]` into assignments, unless that may change the meaning", () => {
  assert.equal(fixed("[a, this.b] = [f(), area];"), "a = f();\nthis.b = area;");
  assert.equal(fixed("if (c) [a, b] = [1, 2];"), "if (c) {\na = 1;\nb = 2;\n}");
  assert.equal(fixed("[a, b] = [1, f()];"), null);
  assert.equal(fixed("f(() => [a, b] = [1, 2]);"), null);
});

Deno.test("The lint rules allow swaps, and destructuring of anything but a plain array literal", () => {
  assert.deepEqual(problemsIn("[a, b] = [b, a + b]; [x[i], x[j]] = [x[j], x[i]];"), []);
  assert.deepEqual(problemsIn("const [a, b] = pair; const [c] = [...set]; const [d, e] = [x, y].map(f);"), []);
});

Deno.test("Imports are sorted: built-in modules, packages, then files from the farthest folder on", () => {
  const lines = ["node:fs", "jose", "../../z.ts", "../a.ts", "./a.ts"].map((path, at) =>
    `import m${at} from "${path}";`
  );
  assert.equal(fixed(lines.toReversed().join("\n")), lines.join("\n"));
  assert.deepEqual(problemsIn(lines.join("\n")), []);
});

Deno.test("Sorting keeps the file's comment, an import's comment, and the order of side effects", () => {
  assert.equal(
    fixed('/** File. */\nimport b from "b";\n// Why.\nimport a from "a";'),
    '/** File. */\n// Why.\nimport a from "a";\nimport b from "b";',
  );
  assert.equal(
    fixed('// @ts-types="t"\nimport b from "b";\nimport a from "a";'),
    'import a from "a";\n// @ts-types="t"\nimport b from "b";',
  );
  assert.deepEqual(problemsIn('import c from "c"; import "b"; import a from "a";'), []);
});
