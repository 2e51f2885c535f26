/** `deno task compile [FILE]`: makes the executable, `./kaas` by default. The bundle that it holds stays in `dist/`. */

import { bundleForCompiling, deno } from "./bundle.ts";

const [output = "kaas"] = Deno.args;
deno(...(await bundleForCompiling())(`--output=${output}`));
