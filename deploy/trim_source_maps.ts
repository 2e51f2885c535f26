/**
 * Removes the source text from the inline source maps of a bundle: part of the `compile` task. Stack traces need only the
 * file names and positions, and the text is larger than the code.
 *
 *     deno run --allow-read --allow-write deploy/trim_source_maps.ts dist
 */
import { Buffer } from "node:buffer";

const MARKER = "//# sourceMappingURL=data:application/json;base64,";

const [folder] = Deno.args;
for (const { name } of Deno.readDirSync(folder)) {
  const text = Deno.readTextFileSync(`${folder}/${name}`);
  if (!text.includes(MARKER)) continue;
  const start = text.lastIndexOf(MARKER) + MARKER.length;
  const map = JSON.parse(Buffer.from(text.slice(start), "base64").toString());
  delete map.sourcesContent;
  const trimmed = Buffer.from(JSON.stringify(map)).toString("base64");
  Deno.writeTextFileSync(`${folder}/${name}`, `${text.slice(0, start)}${trimmed}\n`);
}
