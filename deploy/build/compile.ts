/** `deno task compile [FILE]`: makes the executable, `./kaas` by default. The bundle that it holds stays in `dist/`. */

import { rmSync } from "node:fs";
import { bundle, deno, runtimeFlags } from "./bundle.ts";

const [output = "kaas"] = Deno.args;
rmSync("dist", { recursive: true, force: true });
const assets = await bundle("dist");
deno("compile", ...runtimeFlags, ...assets.map((path) => `--include=${path}`), `--output=${output}`, "dist/main.js");
