/** Runs shell lines as in a container: `/data` and `/backup` are new volumes, and `kaas` is a command. Needs root. */

import assert from "node:assert/strict";
import { dirname } from "node:path";
import { shellWord } from "../../../lib/base/advice.ts";
import { repositoryFolder } from "../source/source_files.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";
import { brokerCommand, start } from "./broker_task.ts";
import { isAvailable, succeeds } from "./programs.ts";

/** The mounts exist only in the namespace of one line. */
const ENTER = `
mount -t tmpfs tmpfs "$1/root"
for folder in /*/ "$1/data" "$1/backup"; do
  target="$1/root/$(basename "$folder")"
  mkdir -p "$target"
  mount --rbind "$folder" "$target"
done
exec chroot "$1/root" env -C "$PWD" sh -ec "$2"`;

export function mayHaveOwnRoot(): boolean {
  return isAvailable("the right to mount (root)", succeeds("unshare", "--mount", "chroot", "/", "true"));
}

export class OwnRoot implements Disposable {
  readonly #temporary = temporaryFolder();
  /** Holds the volumes. Shell commands see this folder at the same path. */
  readonly folder = this.#temporary.path;
  readonly #env: Record<string, string>;

  constructor(environment: Readonly<Record<string, string>> = {}) {
    for (const name of ["root", "bin", "data/lost+found", "backup/lost+found"]) {
      Deno.mkdirSync(`${this.folder}/${name}`, { recursive: true });
    }
    const kaas = brokerCommand().slice(0, -1).map(shellWord).join(" ");
    Deno.writeTextFileSync(`${this.folder}/bin/kaas`, `#!/bin/sh\nexec ${kaas} "$@"\n`, { mode: 0o755 });
    const PATH = `${this.folder}/bin:${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`;
    // Every folder is a mount point in here, which brokers outside must not remember.
    this.#env = { ...environment, PATH, npm_command: "", XDG_STATE_HOME: `${this.folder}/state` };
  }

  /** Replaces `/data` with an empty volume. */
  loseVolume(): void {
    Deno.removeSync(`${this.folder}/data`, { recursive: true });
    Deno.mkdirSync(`${this.folder}/data/lost+found`, { recursive: true });
  }

  /** Runs a line, which must succeed, and returns its output. */
  async run(line: string): Promise<string> {
    const [program, ...args] = this.#command(line);
    const { success, stdout, stderr } = await new Deno.Command(program, { args, cwd: repositoryFolder, env: this.#env })
      .output();
    const decoder = new TextDecoder();
    assert.ok(success, `${line}\n${decoder.decode(stdout)}${decoder.decode(stderr)}`);
    return decoder.decode(stdout);
  }

  /** Runs `work` while the broker that a line starts is serving. */
  async serve(line: string, work: () => Promise<unknown>): Promise<void> {
    const { child, ended } = await start(this.#command(`exec ${line}`), this.#env);
    const ending = ended();
    try {
      await work();
    } finally {
      child.kill();
      await child.stdin.close();
      await ending;
    }
  }

  #command(line: string): string[] {
    return ["unshare", "--mount", "sh", "-ec", ENTER, "sh", this.folder, line];
  }

  [Symbol.dispose](): void {
    this.#temporary.remove();
  }
}
