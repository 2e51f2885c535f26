/**
 * Turns `web/` into the files that a browser loads: one ES module for each source file and each package. A checkout does
 * this when the console is first opened, so it needs no build step. A bundle carries the result beside its modules.
 */

// `deno install` fetches only the packages that a module imports. Imports of types count, and stay out of bundles.
// These name manifests, since the packages' own types would declare the browser's globals in all of kaas.
import type {} from "preact/package.json";
import type * as Sucrase from "sucrase";
import type {} from "uplot/package.json";

/** Texts by path. */
export type WebFiles = Record<string, string>;

// Import by URL: for a bare name, Deno would query the registry when the console is first opened.
const { transform }: typeof Sucrase = await import(import.meta.resolve("sucrase"));

const packages: Record<string, string> = {
  "preact": "preact",
  "preact/hooks": "preact/hooks",
  "preact/jsx-runtime": "preact/jsx-runtime",
  "uplot": "uplot/dist/uPlot.esm.js",
};

function packagePath(name: string): string {
  return `packages/${name.replace("/", "_")}.js`;
}

function readPackage(specifier: string): string {
  return Deno.readTextFileSync(new URL(import.meta.resolve(specifier))).replace(/^\/\/# sourceMappingURL=.*/m, "");
}

/** Makes the imports of packages relative. An import map would need an inline script. */
function linked(path: string, code: string): string {
  const root = `./${"../".repeat(path.split("/").length - 1)}`;
  return code.replace(
    /\bfrom ?"([\w\/-]+)"/g,
    (all, name) => name in packages ? `from "${root}${packagePath(name)}"` : all,
  );
}

function* sources(folder: string): Iterable<[path: string, text: string]> {
  const url = new URL(`web/${folder}`, import.meta.url);
  for (const { name, isDirectory } of Deno.readDirSync(url)) {
    if (isDirectory) yield* sources(`${folder}${name}/`);
    else if (/\.(tsx?|css|html|svg)$/.test(name)) yield [folder + name, Deno.readTextFileSync(new URL(name, url))];
  }
}

function compiled(path: string, text: string): string {
  const options = {
    jsxRuntime: "automatic",
    jsxImportSource: "preact",
    production: true,
    disableESTransforms: true,
  } as const;
  return transform(text, { ...options, filePath: path, transforms: ["typescript", "jsx"] }).code;
}

export function buildWebFiles(): WebFiles {
  const files: WebFiles = { "packages/uplot.css": readPackage("uplot/dist/uPlot.min.css") };
  for (const [name, specifier] of Object.entries(packages)) {
    files[packagePath(name)] = linked(packagePath(name), readPackage(specifier));
  }
  for (const [path, text] of sources("")) {
    files[path] = /\.tsx?$/.test(path) ? linked(path, compiled(path, text)) : text;
  }
  return files;
}
