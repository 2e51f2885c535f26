/** The house rules that `deno lint` checks. `deno lint --fix && deno fmt` repairs what can be repaired safely. */

type Context = Deno.lint.RuleContext;
type Node = Deno.lint.Node;

/** Refuses `{ ...{ a, b } }`, which also hides unknown properties from the type checker. */
function noPackedProperties(context: Context): Deno.lint.LintVisitor {
  return {
    SpreadElement(node) {
      if (node.argument.type !== "ObjectExpression") return;
      const properties = context.sourceCode.getText(node.argument).slice(1, -1).trim().replace(/,$/, "");
      // The range of a spread in an object covers only its dots.
      const range: Deno.lint.Range = [node.range[0], node.argument.range[1]];
      context.report({
        range,
        message: "Write these properties directly into the outer object",
        fix: (fixer) => properties === "" ? [] : fixer.replaceTextRange(range, properties),
      });
    },
  };
}

/** Refuses `const [a, b] = [x, y]`, and such an assignment unless it is a swap. */
function noPackedVariables(context: Context): Deno.lint.LintVisitor {
  return {
    VariableDeclaration(node) {
      for (const { id, init } of node.declarations) {
        const pairs = packedPairs(context, id, init);
        if (pairs === null) continue;
        const keyword = node.parent.type === "ExportNamedDeclaration" ? `export ${node.kind}` : node.kind;
        const separator = node.parent.type === "ForStatement" ? ", " : `;\n${keyword} `;
        const text = pairs.map(({ target, value }) => `${target} = ${value}`).join(separator);
        const hasType = id.type === "ArrayPattern" && Boolean(id.typeAnnotation);
        context.report({
          node,
          message: "Declare each variable by itself",
          fix: (fixer) => hasType ? [] : fixer.replaceTextRange([id.range[0], init!.range[1]], text),
        });
      }
    },
    AssignmentExpression(node) {
      const pairs = packedPairs(context, node.left, node.right);
      if (pairs === null || isSwap(pairs)) return;
      const { parent } = node;
      // A call may read an earlier target, or throw after that has changed.
      const hasLaterCall = pairs.slice(1).some(({ value }) => /\(|\bawait\b/.test(value));
      context.report({
        node,
        message: "Assign each variable by itself",
        fix(fixer) {
          if (hasLaterCall || parent.type !== "ExpressionStatement") return [];
          const text = pairs.map(({ target, value }) => `${target} = ${value};`).join("\n");
          const isInBlock = ["BlockStatement", "Program", "SwitchCase"].includes(parent.parent.type);
          return fixer.replaceText(parent, isInBlock ? text : `{\n${text}\n}`);
        },
      });
    },
  };
}

/** The source text of one variable and its value. */
interface Pair {
  readonly target: string;
  readonly value: string;
}

/** Returns the pairs of `[a, b] = [x, y]`; null for any other form, such as one with a spread or a default. */
function packedPairs({ sourceCode }: Context, left: Node, right: Node | null): Pair[] | null {
  if (left.type !== "ArrayPattern" || right?.type !== "ArrayExpression") return null;
  const isPlain = (node: Node | null) =>
    node && !["RestElement", "SpreadElement", "AssignmentPattern"].includes(node.type);
  if (left.elements.length !== right.elements.length || ![...left.elements, ...right.elements].every(isPlain)) {
    return null;
  }
  return left.elements.map((target, at) => ({
    target: sourceCode.getText(target!),
    value: sourceCode.getText(right.elements[at]),
  }));
}

/** Whether a value needs what an earlier target held before the assignment. */
function isSwap(pairs: readonly Pair[]): boolean {
  return pairs.some(({ target }, at) => {
    const mention = new RegExp(`(?<![\\w#])${RegExp.escape(target)}(?!\\w)`);
    return pairs.slice(at + 1).some(({ value }) => mention.test(value));
  });
}

/** Sorts imports: built-in modules, packages, then files, each by their path. */
function sortedImports(context: Context): Deno.lint.LintVisitor {
  const { sourceCode } = context;
  const check = (imports: readonly Deno.lint.ImportDeclaration[]) => {
    const sorted = imports.toSorted((a, b) => compareSpecifiers(a.source.value, b.source.value));
    const misplaced = imports.find((node, at) => node !== sorted[at]);
    if (misplaced === undefined) return;
    // A comment moves with the import below it. Above the first import, only a directive does: the rest is the file's.
    const directive = sourceCode.getCommentsBefore(imports[0]).find(({ value }) => value.startsWith(" @ts-"));
    const range: Deno.lint.Range = [(directive ?? imports[0]).range[0], imports.at(-1)!.range[1]];
    const texts = new Map(
      imports.map((
        node,
        at,
      ) => [node, sourceCode.text.slice(imports[at - 1]?.range[1] ?? range[0], node.range[1]).trim()]),
    );
    context.report({
      node: misplaced,
      message: "Sort the imports: built-in modules, packages, then files, each by their path",
      fix: (fixer) => fixer.replaceTextRange(range, sorted.map((node) => texts.get(node)).join("\n")),
    });
  };
  return {
    Program({ body }) {
      // No import moves past other code, or past an import that is there for its side effects.
      const runs: Deno.lint.ImportDeclaration[][] = [[]];
      for (const node of body) {
        if (node.type === "ImportDeclaration" && node.specifiers.length > 0) runs.at(-1)!.push(node);
        else runs.push([]);
      }
      runs.forEach(check);
    },
  };
}

function compareSpecifiers(a: string, b: string): number {
  const groupOf = (specifier: string) => specifier.startsWith("node:") ? 0 : specifier.startsWith(".") ? 2 : 1;
  return groupOf(a) - groupOf(b) || Number(a > b) - Number(a < b);
}

export default {
  name: "kaas",
  rules: {
    "no-packed-properties": { create: noPackedProperties },
    "no-packed-variables": { create: noPackedVariables },
    "sorted-imports": { create: sortedImports },
  },
} satisfies Deno.lint.Plugin;
