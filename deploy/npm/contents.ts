/**
 * What the npm package holds: the same bundle and the same permissions as the executable.
 *
 * The root's package.json is the manifest for a git URL, and the package file gets its own from it. There, Deno is an
 * optional dependency only because Deno ignores those; it would otherwise download a copy of itself for every checkout.
 */

import { cpSync } from "node:fs";
import root from "../../package.json" with { type: "json" };
import { bundle, packageFlags } from "../build/bundle.ts";

/** Where the root's package.json expects the contents. */
export const [PREPARED_FOLDER] = root.files;

/** @param folder inside the checkout, or the source maps would name its place on this machine */
export async function writeContents(folder: string): Promise<void> {
  await bundle(`${folder}/dist/kaas`);
  cpSync("deploy/npm/package", folder, { recursive: true });
  cpSync("deploy/npm/examples", `${folder}/examples`, { recursive: true });
  cpSync("LICENSE", `${folder}/LICENSE`);
  const { files: _files, scripts: _scripts, optionalDependencies: dependencies, ...shared } = root;
  const manifest = JSON.stringify({ ...shared, dependencies, denoFlags: packageFlags }, null, 2);
  Deno.writeTextFileSync(`${folder}/package.json`, `${manifest.replaceAll(`${PREPARED_FOLDER}/`, "")}\n`);
}
