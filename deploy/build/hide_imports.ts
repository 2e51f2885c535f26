/**
 * Before `deno run` starts a module, it reads every file that a dynamic import with a literal name can reach. In a bundle
 * those are hundreds, of which a command needs few. So the names become expressions, which Deno does not follow.
 *
 * The executable keeps the literal names: `deno compile` finds the modules by them, and does so only once.
 */

import { readdirSync } from "node:fs";

export function hideDynamicImports(folder: string): void {
  for (const name of readdirSync(folder).filter((one) => one.endsWith(".js"))) {
    const code = Deno.readTextFileSync(`${folder}/${name}`);
    Deno.writeTextFileSync(`${folder}/${name}`, code.replace(/\bimport\(("\.\/[^"]+\.js")\)/g, "import(String($1))"));
  }
}
