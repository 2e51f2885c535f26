/** The npm package, made by its task and installed from its tarball into an empty project outside the repository. */

import assert from "node:assert/strict";
import { repositoryFolder } from "../source/source_files.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";

const TIMEOUT_S = 600;

export class NpmProject implements Disposable {
  readonly #temporary = temporaryFolder({ prefix: "kaas package " });
  readonly folder = this.#temporary.path;

  /** Makes the package, and installs it and `others`. */
  static async install(others: string): Promise<NpmProject> {
    const project = new NpmProject();
    await project.says(`"${Deno.execPath()}" task --config "${repositoryFolder}deno.json" npm "$PWD"`, {});
    await project.add(`./kaas-*.tgz ${others}`);
    return project;
  }

  async add(packages: string): Promise<void> {
    await this.says(
      `echo {} >package.json; npm install --prefer-offline --ignore-scripts --no-audit --no-fund ${packages}`,
    );
  }

  /** Puts the project's executables first on the PATH, and gives Deno an empty cache. */
  get environment(): Record<string, string> {
    return {
      PATH: `${this.folder}/node_modules/.bin:${Deno.env.get("PATH")}`,
      DENO_DIR: `${this.folder}/.deno`,
      NO_COLOR: "1",
    };
  }

  /** Starts a bash script in the project. A signal reaches all its processes. */
  spawn(script: string, env = this.environment): Deno.ChildProcess {
    const args = [`${TIMEOUT_S}`, "bash", "-eo", "pipefail", "-c", script];
    return new Deno.Command("timeout", { args, cwd: this.folder, env, stdin: "null", stdout: "piped", stderr: "piped" })
      .spawn();
  }

  /** Returns the output of a script, which must succeed. */
  async says(script: string, env = this.environment): Promise<string> {
    const { code, stdout, stderr } = await this.spawn(script, env).output();
    const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    assert.equal(code, 0, `${script}\n${out}${err}`);
    return out;
  }

  [Symbol.dispose](): void {
    this.#temporary.remove();
  }
}
