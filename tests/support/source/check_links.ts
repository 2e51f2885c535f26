/** Part of `deno task check`: fails if a link in a Markdown file leads to no file or no heading. */

import { brokenLinksOf, markdownFiles } from "./markdown.ts";

if (import.meta.main) {
  for (const path of markdownFiles("docs", "lib", "bench", "deploy", "tests/labs", "tests/oracle")) {
    for (const link of brokenLinksOf(path)) {
      console.error(`${path}: broken link to ${link}`);
      Deno.exitCode = 1;
    }
  }
}
