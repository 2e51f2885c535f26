/**
 * The compiled executable, made by the script of the `compile` task, in a temporary folder.
 *
 * `deno compile` downloads the runtime that it puts into the executable. Without network access, `DENORT_BIN` can name
 * that runtime, and `DENO` a Deno of the same version. With no runtime at all, the tests of the executable are skipped,
 * even if clients are required: no package provides it.
 */

import { execFileSync } from "node:child_process";
import { cannotDownloadRuntime } from "../../../deploy/build/bundle.ts";
import { repositoryFolder } from "../source/source_files.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";

/** The Deno whose runtime the executable has. */
export const compilingDeno = Deno.env.get("DENO") || Deno.execPath();

export interface Executable {
  /** The file, alone in a folder that only root may write to. */
  readonly path: string;
  readonly folder: string;
  /** The concatenated source of the bundled modules. */
  readonly sources: string;
  remove(): Promise<void>;
}

/** Compiles. Returns null, and says why, if there is no runtime. @throws at any other failure */
export async function compileExecutable(): Promise<Executable | null> {
  const temporary = temporaryFolder();
  const folder = temporary.path;
  const path = `${folder}/kaas`;
  const { success, stdout, stderr } = await new Deno.Command(compilingDeno, {
    args: compilingDeno === Deno.execPath() ? ["run", "-A", "deploy/build/compile.ts", path] : bundleFor(path),
    cwd: repositoryFolder,
    env: { NO_COLOR: "1" },
    stdin: "null",
  }).output();
  const text = new TextDecoder();
  const compilerOutput = text.decode(stdout) + text.decode(stderr);
  if (success) {
    await Deno.chmod(folder, 0o555);
    const remove = async () => {
      await Deno.chmod(folder, 0o755);
      temporary.remove();
    };
    return { path, folder, sources: await bundledSources(), remove };
  }
  temporary.remove();
  const lacksRuntime = !Deno.env.get("DENORT_BIN") &&
    (cannotDownloadRuntime(compilerOutput) || compilerOutput.includes("cannot get Deno's runtime"));
  if (!lacksRuntime) throw new Error(`deno task compile failed:\n${compilerOutput}`);
  console.error("tests: IGNORED: the executable: deno compile cannot download its runtime; set DENO and DENORT_BIN");
  return null;
}

/**
 * Bundles with the Deno of the tests, and returns the arguments with which another Deno compiles the bundle to `path`.
 * Up to Deno 2.9.4, `deno bundle` can deadlock with esbuild on a busy machine.
 */
function bundleFor(path: string): string[] {
  const script = `import { bundleForCompiling } from "./deploy/build/bundle.ts";
    const compiling = await bundleForCompiling();
    console.log(JSON.stringify(compiling("--output=" + Deno.args[0])));`;
  return JSON.parse(execFileSync(Deno.execPath(), ["eval", script, path], { cwd: repositoryFolder, encoding: "utf8" }));
}

async function bundledSources(): Promise<string> {
  const folder = `${repositoryFolder}dist`;
  const texts: string[] = [];
  for await (const { name } of Deno.readDir(folder)) texts.push(await Deno.readTextFile(`${folder}/${name}`));
  return texts.join("\n");
}
