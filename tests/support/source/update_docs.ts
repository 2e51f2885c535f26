/** `deno task docs`: rewrites the generated tables in docs/. */

import { generatedDocs, withCurrentTables } from "./doc_tables.ts";
import { repositoryFolder } from "./source_files.ts";

if (import.meta.main) {
  for (const path of generatedDocs) Deno.writeTextFileSync(`${repositoryFolder}${path}`, withCurrentTables(path));
}
