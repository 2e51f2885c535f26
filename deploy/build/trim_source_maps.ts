/**
 * Removes the source text from the source maps of a bundle. Stack traces need only the
 * file names and positions, and the text is larger than the code.
 *
 * It also escapes what the bundler leaves of non-ASCII characters, in comments and regular expressions. For a single one,
 * the runtime keeps a copy of the whole file at two bytes per character.
 */

/** Returns the paths of the source maps. */
export function trimSourceMaps(folder: string): string[] {
  const maps = Array.from(Deno.readDirSync(folder), ({ name }) => `${folder}/${name}`).filter((path) =>
    path.endsWith(".map")
  );
  const rewrite = (path: string, change: (text: string) => string) =>
    Deno.writeTextFileSync(path, change(Deno.readTextFileSync(path)));
  for (const path of maps) {
    rewrite(path, (text) => JSON.stringify({ ...JSON.parse(text), sourcesContent: undefined }));
    rewrite(
      path.replace(/\.map$/, ""),
      (code) => code.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`),
    );
  }
  return maps;
}
