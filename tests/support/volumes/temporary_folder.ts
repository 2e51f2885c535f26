/** Folders and files that are removed when their test ends. */

import { writeFileSync } from "node:fs";
import { sep } from "node:path";

/** Removed at the end of a `using` scope, or by `remove` where the owner has a life of its own. */
export interface Temporary extends Disposable {
  /** Has no symbolic links, so it matches the paths that the system reports. Has slashes on every system. */
  readonly path: string;
  readonly url: string;
  remove(): void;
}

function urlOf(path: string): string {
  return `file://${path.startsWith("/") ? "" : "/"}${path}`;
}

/** Creates an empty folder. */
export function temporaryFolder(options: Deno.MakeTempOptions = {}): Temporary {
  const path = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "kaas-test-", ...options })).replaceAll(sep, "/");
  const remove = () => Deno.removeSync(path, { recursive: true });
  return { path, url: urlOf(path), remove, [Symbol.dispose]: remove };
}

/** Creates a file in a temporary folder of its own. */
export function temporaryFile(name: string, content: string | Uint8Array = ""): Temporary {
  const folder = temporaryFolder();
  const path = `${folder.path}/${name}`;
  writeFileSync(path, content);
  return { ...folder, path, url: urlOf(path) };
}

/** Runs `test` with the path of a temporary folder. */
export async function withFolder(test: (folder: string) => Promise<void>): Promise<void> {
  using folder = temporaryFolder();
  await test(folder.path);
}
