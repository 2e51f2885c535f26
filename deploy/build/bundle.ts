/** What the executable and the packages share: the bundled program and its flags. Runs in the repository's root. */

import { rmSync } from "node:fs";
import { BUNDLED_FILES } from "../../lib/admin/console/server/files.ts";
import { denoFlags } from "./deno_flags.ts";
import { hideDynamicImports } from "./hide_imports.ts";
import { noticesOf } from "./notices.ts";
import { trimSourceMaps } from "./trim_source_maps.ts";

/** The flags with which Deno runs a bundle. */
export const runtimeFlags = ["--no-check", "--no-lock", ...denoFlags];

/** The flags of the npm package and the wheel, where Deno must not take the user's project for its own. */
export const packageFlags = [...runtimeFlags, "--no-config", "--quiet"];

/** Runs a subcommand of the Deno that runs this script. @throws if it fails */
export function deno(...args: string[]): void {
  const { success } = new Deno.Command(Deno.execPath(), { args, stdout: "inherit", stderr: "inherit" }).outputSync();
  if (!success) throw new Error(`deno ${args[0]} failed`);
}

/** Writes `main.js` and all that it loads into `folder`. Returns the paths of the files that are not modules. */
async function writeBundle(folder: string): Promise<string[]> {
  deno("cache", "--frozen", "main.ts");
  // This module loads its compiler at once, and on a new machine only the line above has fetched that.
  const { buildWebFiles } = await import("../../lib/admin/console/build.ts");
  // Inline source maps would be decoded at every start. Linked ones are read only for a stack trace.
  deno("bundle", "--quiet", "--code-splitting", "--sourcemap=linked", "--outdir", folder, "main.ts");
  const maps = trimSourceMaps(folder);
  const assets = {
    [`${folder}/NOTICES.txt`]: await noticesOf("main.ts"),
    [`${folder}/${BUNDLED_FILES}`]: JSON.stringify(buildWebFiles()),
  };
  for (const [path, text] of Object.entries(assets)) Deno.writeTextFileSync(path, text);
  return [...maps, ...Object.keys(assets)];
}

/** Writes a bundle for `deno run` into `folder`. */
export async function bundle(folder: string): Promise<void> {
  await writeBundle(folder);
  hideDynamicImports(folder);
}

/** Bundles into `dist/`. Returns the arguments with which Deno compiles that bundle, given further flags. */
export async function bundleForCompiling(): Promise<(...flags: string[]) => string[]> {
  rmSync("dist", { recursive: true, force: true });
  const included = (await writeBundle("dist")).map((path) => `--include=${path}`);
  // The runtime would load its code cache from the shared temporary folder, where any user can put one first.
  return (...flags) => ["compile", "--no-code-cache", ...runtimeFlags, ...included, ...flags, "dist/main.js"];
}

/** Whether the error output of `deno compile` says that Deno's runtime, denort, could not be downloaded. */
export function cannotDownloadRuntime(stderr: string): boolean {
  return stderr.includes("Setting up base binary");
}
