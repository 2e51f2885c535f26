/**
 * Makes the npm package, `kaas-VERSION.tgz`, in the given folder or the current one. It publishes nothing.
 *
 * The contents and permissions come from the `compile` task, so that the package has whatever the executable has: all
 * steps but the last are run, into another folder, and the flags of the last become those of `deno run`.
 */

import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { resolve } from "node:path";
import project from "../../deno.json" with { type: "json" };
import manifest from "./manifest.json" with { type: "json" };

const target = resolve(Deno.args[0] ?? ".");
const steps = project.tasks.compile.command.split(" && ");
const compileFlags = steps.pop()!.split(" ").filter((word) => /^--(?!include|output)/.test(word));

// Inside the checkout, or the source maps would name its place on this machine.
const stage = resolve(Deno.makeTempDirSync({ dir: ".", prefix: "npm-", suffix: ".tmp" }));
try {
  const script = [
    ...steps.map((step) => step.replace(/(?<=[ =,])dist\b/g, '"$DIST"/kaas')),
    // A bundle of its own, so that the command contains no code that injects faults.
    'deno bundle --code-splitting --outdir "$DIST"/testing cli/test_cluster/serve.ts',
  ].join(" && ").replaceAll("deno bundle ", "deno bundle --quiet ");
  const env = { ...Deno.env.toObject(), DIST: `${stage}/dist` };
  execFileSync(Deno.execPath(), ["task", "--quiet", "--eval", script], { env, stdio: "inherit" });
  cpSync("deploy/npm/package", stage, { recursive: true });
  cpSync("deploy/npm/examples", `${stage}/examples`, { recursive: true });
  cpSync("LICENSE", `${stage}/LICENSE`);
  // Deno must not take the user's project for its own.
  const denoFlags = [...compileFlags, "--no-config", "--quiet"];
  const filled = { ...manifest, version: project.version, denoFlags };
  Deno.writeTextFileSync(`${stage}/package.json`, `${JSON.stringify(filled, null, 2)}\n`);
  execFileSync("npm", ["pack", "--loglevel=error", "--pack-destination", target], { cwd: stage, stdio: "inherit" });
} finally {
  Deno.removeSync(stage, { recursive: true });
}
