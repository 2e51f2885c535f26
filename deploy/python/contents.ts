/** Writes the wheel's bundle and its flags into a folder of the checkout, for build_hook.py. */

import { bundle, packageFlags } from "../build/bundle.ts";

const [folder] = Deno.args;
await bundle(`${folder}/kaas`);
Deno.writeTextFileSync(`${folder}/deno_flags.json`, JSON.stringify(packageFlags));
