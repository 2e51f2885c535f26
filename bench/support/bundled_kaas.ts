/** kaas as the packages for tests ship it, which starts faster than its sources. */

import { bundle, packageFlags } from "../../deploy/build/bundle.ts";
import { temporaryFolder } from "../../tests/support/volumes/temporary_folder.ts";

export interface BundledKaas extends Disposable {
  /** A temporary folder, which holds the bundle. */
  readonly folder: string;
  /** Deno's arguments to run it. */
  readonly args: readonly string[];
}

export async function bundledKaas(): Promise<BundledKaas> {
  const { path: folder, remove } = temporaryFolder({ dir: ".", prefix: "bench-", suffix: ".tmp" });
  await bundle(folder).catch((error) => {
    remove();
    throw error;
  });
  return { folder, args: ["run", ...packageFlags, `${folder}/main.js`], [Symbol.dispose]: remove };
}
