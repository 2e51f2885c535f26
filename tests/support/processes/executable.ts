/**
 * The compiled executable, made once for a test run by the very command of the `compile` task, but into a folder of its own.
 *
 * `deno compile` takes the runtime that it puts into the executable from the network. Where that cannot be had, a
 * toolchain can bring one: a program that prints `export DENO=… DENORT_BIN=…` for a shell, found beside the checkout or
 * named by `KAAS_TEST_COMPILE_TOOLCHAIN`. Without either, the tests of the executable are ignored, and said to be; with
 * `KAAS_TEST_CLIENTS=required` that is an error.
 */

import { repositoryFolder } from "../source/source_files.ts";

export interface Executable {
  /** The file, alone in a folder that only root may write to. */
  readonly path: string;
  readonly folder: string;
  /** The bundled modules that were put in, one after the other. */
  readonly sources: string;
  remove(): Promise<void>;
}

/** Compiles; null, with a word on stderr, where that cannot be done here. */
export async function compileExecutable(): Promise<Executable | null> {
  const folder = await Deno.makeTempDir({ prefix: "kaas-binary-" });
  const path = `${folder}/kaas`;
  const task: string = JSON.parse(Deno.readTextFileSync(`${repositoryFolder}deno.json`)).tasks.compile.command;
  const command = task.replace(" --output kaas ", ` --output ${path} `).replaceAll("deno ", '"$DENO" ');
  const toolchain = findToolchain();
  const { success, stdout, stderr } = await new Deno.Command("bash", {
    args: ["-c", `${setUpOf(toolchain)}; ${command}`],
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
      await Deno.remove(folder, { recursive: true });
    };
    return { path, folder, sources: await bundledSources(), remove };
  }
  await Deno.remove(folder, { recursive: true });
  const message = `the executable cannot be compiled, so its tests cannot run: ${command}\n${compilerOutput}`;
  if (toolchain !== null || Deno.env.get("KAAS_TEST_CLIENTS") === "required") throw new Error(message);
  console.error(`tests: IGNORED: ${message}`);
  return null;
}

/** Returns the path of the Deno whose runtime the executable has. */
export function executablesDeno(): string {
  const args = ["-c", `${setUpOf(findToolchain())}; printf %s "$DENO"`];
  return new TextDecoder().decode(new Deno.Command("bash", { args }).outputSync().stdout);
}

function setUpOf(toolchain: string | null): string {
  return toolchain === null ? `DENO=${Deno.execPath()}` : `eval "$("${toolchain}")"`;
}

async function bundledSources(): Promise<string> {
  const folder = `${repositoryFolder}dist`;
  const texts: string[] = [];
  for await (const { name } of Deno.readDir(folder)) texts.push(await Deno.readTextFile(`${folder}/${name}`));
  return texts.join("\n");
}

function findToolchain(): string | null {
  const named = Deno.env.get("KAAS_TEST_COMPILE_TOOLCHAIN");
  if (named) return named;
  const beside = `${repositoryFolder}../shared/tools/compile-toolchain`;
  try {
    return Deno.statSync(beside).isFile ? beside : null;
  } catch {
    return null;
  }
}
