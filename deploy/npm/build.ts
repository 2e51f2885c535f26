/**
 * Makes the npm package, `kaas-VERSION.tgz`, in the given folder or the current one. It publishes nothing.
 * The package has the same bundle and the same permissions as the executable.
 */

import { execSync } from "node:child_process";
import { cpSync } from "node:fs";
import { resolve } from "node:path";
import project from "../../deno.json" with { type: "json" };
import { bundle, deno, runtimeFlags } from "../build/bundle.ts";
import manifest from "./manifest.json" with { type: "json" };

const target = resolve(Deno.args[0] ?? ".");

// Inside the checkout, or the source maps would name its place on this machine.
const stage = resolve(Deno.makeTempDirSync({ dir: ".", prefix: "npm-", suffix: ".tmp" }));
try {
  await bundle(`${stage}/dist/kaas`);
  // A bundle of its own, so that the command contains no code that injects faults.
  deno("bundle", "--quiet", "--code-splitting", "--outdir", `${stage}/dist/testing`, "cli/test_cluster/serve.ts");
  cpSync("deploy/npm/package", stage, { recursive: true });
  cpSync("deploy/npm/examples", `${stage}/examples`, { recursive: true });
  cpSync("LICENSE", `${stage}/LICENSE`);
  // Deno must not take the user's project for its own.
  const denoFlags = [...runtimeFlags, "--no-config", "--quiet"];
  const filled = { ...manifest, version: project.version, denoFlags };
  Deno.writeTextFileSync(`${stage}/package.json`, `${JSON.stringify(filled, null, 2)}\n`);
  // On Windows, npm is a script that needs a shell.
  const env = { ...Deno.env.toObject(), npm_config_pack_destination: target };
  execSync("npm pack --loglevel=error", { cwd: stage, env, stdio: "inherit" });
} finally {
  Deno.removeSync(stage, { recursive: true });
}
