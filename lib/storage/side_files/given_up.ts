/** The lost offsets that `kaas repair` has shown to a person, who has decided to do without them. */

import * as z from "zod";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";

const schema = z.object({ offsets: z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })) });

export function givenUpFile(disk: ReadOnlyDisk, path: string): JsonFile<z.infer<typeof schema>> {
  return new JsonFile(disk, path, (json) => schema.parse(json));
}
