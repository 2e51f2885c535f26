/** `deno task compile [FILE]`: makes the executable, `./kaas` by default. The bundle that it holds stays in `dist/`. */

import { bundleForCompiling, cannotDownloadRuntime } from "./bundle.ts";

const NO_RUNTIME = "cannot get Deno's runtime: set HTTPS_PROXY, set DENORT_BIN to a denort " +
  `${Deno.version.deno}, or make the npm package instead with "deno task npm"`;

const [output = "kaas"] = Deno.args;
const compiling = await bundleForCompiling();
const { code, stderr } = await new Deno.Command(Deno.execPath(), { args: compiling(`--output=${output}`) }).output();
const messages = new TextDecoder().decode(stderr);
const lacksRuntime = cannotDownloadRuntime(messages) || messages.includes("Could not find denort");
if (code === 0) console.log(`made ${output}`);
else console.error(lacksRuntime ? NO_RUNTIME : messages);
Deno.exit(code);
