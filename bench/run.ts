/** The entry of `deno task bench`. */

import { program } from "./program.ts";

await program.parseAsync(Deno.args, { from: "user" });
