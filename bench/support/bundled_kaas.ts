/** kaas as the packages for tests ship it, which starts faster than its sources. */

import { resolve } from "node:path";
import { bundle, packageFlags } from "../../deploy/build/bundle.ts";

export interface BundledKaas extends Disposable {
  /** A temporary folder, which holds the bundle. */
  readonly folder: string;
  /** Deno's arguments to run it. */
  readonly args: readonly string[];
}

export async function bundledKaas(): Promise<BundledKaas> {
  const folder = resolve(Deno.makeTempDirSync({ dir: ".", prefix: "bench-", suffix: ".tmp" }));
  const remove = () => Deno.removeSync(folder, { recursive: true });
  await bundle(folder).catch((error) => {
    remove();
    throw error;
  });
  return { folder, args: ["run", ...packageFlags, `${folder}/main.js`], [Symbol.dispose]: remove };
}
