/**
 * `deno task maven [FOLDER] [--this-platform]`: makes the Maven repository `kaas-maven` in the given folder or the
 * current one. It publishes nothing. `kaas-test` has the adapter and the broker, and depends on `kaas-deno-PLATFORM`.
 */

import { execFileSync, execSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import manifest from "../../package.json" with { type: "json" };
import { bundle, packageFlags } from "../build/bundle.ts";
import { type Platform, PLATFORMS } from "./platforms.ts";
import { addArtifact, type Artifact } from "./repository.ts";

const { version, optionalDependencies: { deno: denoVersion } } = manifest;

function jar(...args: string[]): void {
  execFileSync("jar", args, { stdio: "inherit" });
}

/** On Windows, npm and Maven are scripts that need a shell. */
function shell(command: string, cwd: string): string {
  try {
    return execSync(command, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });
  } catch (error) {
    throw new Error(`${command} failed\n${(error as { stdout?: string }).stdout ?? ""}`);
  }
}

function contentHash(folder: string): string {
  const hash = createHash("sha256");
  for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" }).sort()) {
    const status = statSync(`${folder}/${name}`);
    if (status.isFile()) hash.update(`${name}\0${status.size}\0`).update(readFileSync(`${folder}/${name}`));
  }
  return hash.digest("hex").slice(0, 16);
}

/** Packs a folder as `Archives.java` expects it, among the future files of a jar in `root`. */
function addArchive(root: string, name: string, archiveVersion: string, folder: string): void {
  const path = `${root}/kaas/archives/${name}`;
  mkdirSync(`${root}/kaas/archives`, { recursive: true });
  jar("--create", "--no-manifest", "--file", `${path}.zip`, "-C", folder, ".");
  writeFileSync(`${path}.id`, `${name}-${archiveVersion}-${contentHash(folder)}\n`);
}

/** Returns the folder with the files of one of Deno's npm packages. */
function download(npmPackage: string, folder: string): string {
  mkdirSync(folder);
  const file = shell(`npm pack --prefer-offline --loglevel=error ${npmPackage}@${denoVersion}`, folder).trim();
  execFileSync("tar", ["-xzf", file], { cwd: folder });
  return `${folder}/package`;
}

function runtimeArtifact({ name, npmPackage }: Platform, license: string, stage: string): Artifact {
  const folder = `${stage}/${name}`;
  const files = download(npmPackage, folder);
  cpSync(license, `${files}/LICENSE`);
  cpSync(license, `${folder}/jar/META-INF/LICENSE`);
  addArchive(`${folder}/jar`, `deno-${name}`, denoVersion, files);
  jar("--create", "--no-compress", "--file", `${folder}/deno.jar`, "-C", `${folder}/jar`, ".");
  return {
    id: `kaas-deno-${name}`,
    version: denoVersion,
    description: `Deno's own binary from the npm package ${npmPackage}, on which kaas runs`,
    license: "MIT",
    jars: { ".jar": `${folder}/deno.jar` },
  };
}

async function adapterArtifact(stage: string): Promise<Artifact> {
  const [broker, library, added] = ["broker", "library", "added"].map((name) => `${stage}/${name}`);
  await bundle(broker);
  writeFileSync(`${broker}/deno_flags.txt`, `${packageFlags.join("\n")}\n`);
  addArchive(added, "broker", version, broker);
  cpSync("LICENSE", `${added}/META-INF/LICENSE`);
  for (const name of ["pom.xml", "src"]) {
    cpSync(`deploy/java/library/${name}`, `${library}/${name}`, { recursive: true });
  }
  shell("mvn --batch-mode --quiet package", library);
  const jars = { ".jar": `${library}/target/adapter.jar`, "-sources.jar": `${library}/target/sources.jar` };
  jar("--update", "--file", jars[".jar"], "-C", added, ".");
  jar("--create", "--file", jars["-sources.jar"], "-C", `${library}/src/main/java`, ".");
  return { id: "kaas-test", version, description: "Kafka-compatible brokers for JUnit", license: "Apache-2.0", jars };
}

const { values, positionals: [target = "."] } = parseArgs({
  args: Deno.args,
  options: { "this-platform": { type: "boolean" } },
  allowPositionals: true,
});
const platforms = PLATFORMS.filter((platform) => !values["this-platform"] || platform.target === Deno.build.target);
const repository = resolve(target, "kaas-maven");

// The stage is inside the checkout, or the source maps would name its place on this machine.
const stage = resolve(Deno.makeTempDirSync({ dir: ".", prefix: "maven-", suffix: ".tmp" }));
try {
  const adapter = await adapterArtifact(stage);
  // The packages with the binaries have no licence file.
  const license = `${download("deno", `${stage}/deno`)}/LICENSE`;
  const runtimes = platforms.map((platform) => ({ ...runtimeArtifact(platform, license, stage), os: platform.os }));
  for (const artifact of [...runtimes, { ...adapter, runtimes }]) addArtifact(repository, artifact);
} finally {
  rmSync(stage, { recursive: true });
}
