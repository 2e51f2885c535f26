/**
 * `deno task release [--all]`: makes all files of a release in `release/`, and publishes nothing. An executable whose
 * runtime cannot be downloaded is left out, unless `--all` is given. `SHA256SUMS` comes last, and marks a finished run.
 */

import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { parse } from "yaml";
import project from "../../deno.json" with { type: "json" };
import { bundleForCompiling, cannotDownloadRuntime, deno } from "./bundle.ts";
import { componentsOf } from "./notices.ts";

const { version } = project;
const TARGETS = {
  "linux-x64": "x86_64-unknown-linux-gnu",
  "linux-arm64": "aarch64-unknown-linux-gnu",
  "macos-x64": "x86_64-apple-darwin",
  "macos-arm64": "aarch64-apple-darwin",
  "windows-x64": "x86_64-pc-windows-msvc",
};

function fail(message: string): never {
  console.error(`release: ${message}`);
  Deno.exit(1);
}

function checkVersions(): void {
  const chart = parse(Deno.readTextFileSync("deploy/helm/kaas/Chart.yaml"));
  if (chart.version !== version || chart.appVersion !== version) fail(`the chart is not of version ${version}`);
  if (!Deno.readTextFileSync("CHANGELOG.md").includes(`\n## ${version}`)) fail(`CHANGELOG.md lacks ${version}`);
  if (!existsSync(`tests/golden/releases/${version}.tar.gz`)) {
    fail("this version has no data folder; run deno task fixture");
  }
}

function archive(name: string, parent: string, folder: string): void {
  // Otherwise macOS adds a file for each set of extended attributes.
  execFileSync("tar", ["-czf", `release/${name}`, "-C", parent, folder], {
    env: { ...Deno.env.toObject(), COPYFILE_DISABLE: "1" },
  });
}

/** Deno also succeeds with the runtime of another version, from which no executable starts. */
function checkStarts(executable: string): void {
  const { stdout, stderr } = spawnSync(executable, ["--version"], { encoding: "utf8" });
  if (stdout?.trim() === version) return;
  fail(`the executable does not start; DENORT_BIN, if set, must be of Deno ${Deno.version.deno}\n${stderr ?? ""}`);
}

/** Returns the systems that were left out. */
async function makeExecutables(): Promise<string[]> {
  const compiling = await bundleForCompiling();
  const missing: string[] = [];
  for (const [system, target] of Object.entries(TARGETS)) {
    const name = `kaas-${version}-${system}`;
    const env = Deno.env.toObject();
    // Deno would put this machine's runtime into the executables of all systems.
    if (target !== Deno.build.target) delete env.DENORT_BIN;
    Deno.mkdirSync(`release/${name}`);
    const executable = `release/${name}/${system.startsWith("windows") ? "kaas.exe" : "kaas"}`;
    const args = compiling(`--target=${target}`, `--output=${executable}`);
    const result = await new Deno.Command(Deno.execPath(), { args, env, clearEnv: true }).output();
    const stderr = new TextDecoder().decode(result.stderr);
    if (result.success) {
      if (target === Deno.build.target) checkStarts(executable);
      const files = [
        "LICENSE",
        "dist/NOTICES.txt",
        ...system.startsWith("linux") ? ["deploy/systemd/kaas.service"] : [],
      ];
      for (const file of files) cpSync(file, `release/${name}/${file.split("/").at(-1)}`);
      archive(`${name}.tar.gz`, "release", name);
    } else if (cannotDownloadRuntime(stderr)) missing.push(system);
    else fail(stderr);
    rmSync(`release/${name}`, { recursive: true });
  }
  return missing;
}

/** Lists what an executable holds, in CycloneDX 1.5. */
async function billOfMaterials() {
  const packages = (await componentsOf("main.ts")).map(({ name, version, license }) => ({
    type: "library",
    name,
    version,
    purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    licenses: license && [{ expression: license }],
  }));
  const runtime = {
    type: "platform",
    name: "deno",
    version: Deno.version.deno,
    purl: `pkg:cargo/deno@${Deno.version.deno}`,
    licenses: [{ expression: "MIT" }],
  };
  const component = { type: "application", name: "kaas", version, licenses: [{ expression: "Apache-2.0" }] };
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { component },
    components: [runtime, ...packages],
  };
}

const { values } = parseArgs({ args: Deno.args, options: { all: { type: "boolean" } } });
checkVersions();
rmSync("release", { recursive: true, force: true });
Deno.mkdirSync("release");
const missing = await makeExecutables();
if (values.all && missing.length > 0) fail(`cannot get Deno's runtime for ${missing.join(", ")}`);
deno("run", "-A", "deploy/npm/build.ts", "release");
deno("run", "-A", "deploy/python/build.ts", "release");
deno("run", "-A", "deploy/java/build.ts", "release");
archive(`kaas-maven-${version}.tar.gz`, "release", "kaas-maven");
rmSync("release/kaas-maven", { recursive: true });
archive(`kaas-chart-${version}.tgz`, "deploy/helm", "kaas");
Deno.writeTextFileSync(`release/kaas-${version}.cdx.json`, `${JSON.stringify(await billOfMaterials(), null, 2)}\n`);
const sums = readdirSync("release").sort().map((name) =>
  `${createHash("sha256").update(Deno.readFileSync(`release/${name}`)).digest("hex")}  ${name}\n`
).join("");
Deno.writeTextFileSync("release/SHA256SUMS", sums);
console.log(`In release/:\n${sums}`);
if (missing.length > 0) console.error(`Left out, since Deno's runtime cannot be downloaded: ${missing.join(", ")}`);
