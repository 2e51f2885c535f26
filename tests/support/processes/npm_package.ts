/** The npm package, made by its task and installed from its tarball into an empty project outside the repository. */

import assert from "node:assert/strict";
import { codeBlocks } from "../source/markdown.ts";
import { readSource, repositoryFolder } from "../source/source_files.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { until } from "./broker_process.ts";
import { checkConsole } from "./console_check.ts";

const TIMEOUT_S = 600;

/** The quick start's three commands for npm, with a real git URL. */
export function documentedInstalls(url: string): { npx: string; local: string; global: string } {
  const block = codeBlocks(readSource("docs/getting-started/quick-start.md"), "sh").find((one) =>
    /^npx .*git\+/.test(one)
  )!;
  const [npx, local, global] = block.split("\n").map((line) => line.replace(/git\+https:.*/, () => url));
  return { npx, local, global };
}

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

  /** Runs a script until it is disposed. Resolves when its output matches. */
  async serving(script: string, ready: RegExp, env = this.environment) {
    const child = this.spawn(`exec 2>&1; ${script}`, env);
    let log = "";
    let hasEnded = false;
    const ended = child.stdout.pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (text) => void (log += text) })).then(() => hasEnded = true);
    await child.stderr.cancel();
    await until(() => hasEnded || ready.test(log), `${ready}`, 90_000);
    assert.match(log, ready);
    return {
      log: () => log,
      async [Symbol.asyncDispose]() {
        child.kill();
        await Promise.all([ended, child.status]);
      },
    };
  }

  /** Copies the checkout as it is, without what was built in it, into a folder of the project. */
  async copyCheckout(folder: string): Promise<void> {
    await this.says(
      `mkdir -p ${folder}
      (cd "${repositoryFolder}"; ls -A | grep -vxE '.git|data|dist|kaas.*|node_modules|release|.*tmp' | tar -c --exclude=docs/node_modules -T -) | tar -x -C ${folder}`,
      {},
    );
  }

  /** Commits a copy of the checkout to a new repository. Resolves to its git URL, quoted for a shell. */
  async gitUrl(): Promise<string> {
    await this.copyCheckout("origin");
    await this.says(
      "cd origin; git init -q; git add .; git -c user.name=kaas -c user.email=kaas@example.org commit -qm kaas",
    );
    return `"git+file://${this.folder}/origin"`;
  }

  /** Installs npm 12 beside the project. Resolves to the start of a script that uses it, with a Node.js that it accepts. */
  async npm12(nodeFolder: string): Promise<string> {
    await this.says("npm install --prefix npm12 --prefer-offline --no-audit --no-fund npm@12.2.3");
    return `export npm_config_globalconfig="$(npm config get globalconfig)" npm_config_audit=false npm_config_yes=true
      PATH="$PWD/npm12/node_modules/.bin:${nodeFolder}:$PATH"\n`;
  }

  /** Checks that a shell's `command` starts a broker with its console, and that the commands it suggests work. */
  async checkCommand(command: string, env = this.environment): Promise<void> {
    // The tests run in a task, and a user's shell does not.
    const onTerminal =
      `unset INIT_CWD; exec script -qec '${command} broker --data "$(mktemp -d -p .)" --listen localhost:0' /dev/null`;
    await using broker = await this.serving(onTerminal, /Try: .*\r\n/, env);
    assert.equal(await this.says(/Try: +(.*)/.exec(broker.log())![1], env), "hello\n");
    await checkConsole(/Console: +(\S+)/.exec(broker.log())![1]);
  }

  [Symbol.dispose](): void {
    this.#temporary.remove();
  }
}
