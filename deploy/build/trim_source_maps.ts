/**
 * Removes the source text from the inline source maps of a bundle. Stack traces need only the
 * file names and positions, and the text is larger than the code.
 *
 * It also escapes what the bundler leaves of non-ASCII characters, in comments and regular expressions. For a single one,
 * the runtime keeps a copy of the whole file at two bytes per character.
 */
import { Buffer } from "node:buffer";

const MARKER = "//# sourceMappingURL=data:application/json;base64,";

export function trimSourceMaps(folder: string): void {
  for (const { name } of Deno.readDirSync(folder)) {
    const text = Deno.readTextFileSync(`${folder}/${name}`);
    if (!text.includes(MARKER)) continue;
    const start = text.lastIndexOf(MARKER) + MARKER.length;
    const map = JSON.parse(Buffer.from(text.slice(start), "base64").toString());
    delete map.sourcesContent;
    const trimmed = Buffer.from(JSON.stringify(map)).toString("base64");
    const code = text.slice(0, start)
      .replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
    Deno.writeTextFileSync(`${folder}/${name}`, `${code}${trimmed}\n`);
  }
}
