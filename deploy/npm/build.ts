/** Makes the npm package, `kaas-VERSION.tgz`, in the given folder or the current one. It publishes nothing. */

import { execSync } from "node:child_process";
import { resolve } from "node:path";
import { writeContents } from "./contents.ts";

const target = resolve(Deno.args[0] ?? ".");

const stage = resolve(Deno.makeTempDirSync({ dir: ".", prefix: "npm-", suffix: ".tmp" }));
try {
  await writeContents(stage);
  // On Windows, npm is a script that needs a shell.
  const env = { ...Deno.env.toObject(), npm_config_pack_destination: target };
  execSync("npm pack --loglevel=error", { cwd: stage, env, stdio: "inherit" });
} finally {
  Deno.removeSync(stage, { recursive: true });
}
