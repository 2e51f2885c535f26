/** Folders that are removed when their test ends. */

/** Creates an empty folder, for `using`. Its path has no symbolic links, so it matches the paths that the system reports. */
export function temporaryFolder() {
  const path = Deno.realPathSync(Deno.makeTempDirSync({ prefix: "kaas-test-" }));
  return { path, url: `file://${path}`, [Symbol.dispose]: () => Deno.removeSync(path, { recursive: true }) };
}

/** Runs `test` with the path of a temporary folder. */
export async function withFolder(test: (folder: string) => Promise<void>): Promise<void> {
  using folder = temporaryFolder();
  await test(folder.path);
}
