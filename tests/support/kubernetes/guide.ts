/** Runs the commands of deploy/README.md as they stand. */
import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { readSource } from "../source/source_files.ts";
import type { KubeServer } from "./kube.ts";
import { outputOf } from "./tools.ts";

const text = readSource("deploy/README.md");
const commands = Array.from(
  text.replace(/^```.*?^```/gms, "").matchAll(/^ {4}((?:kubectl|helm|kaas) (?:.*\\\n)*.*)/gm),
  // Without nodes, no pod becomes ready.
  ([, command]) => command.replace(" --wait", ""),
);
/** Commands that need running pods. */
const needsNodes = / (rollout status|run|exec|--kube-context) /;

/** The guide, and which of its commands have been run. */
export class Guide {
  readonly #untried = new Set(commands.filter((command) => !needsNodes.test(command)));

  constructor(private readonly kube: KubeServer, private readonly folder: string) {}

  get untried(): string[] {
    return [...this.#untried];
  }

  /** Returns the first YAML example that contains `words`. */
  example(words: string): string {
    return Array.from(text.matchAll(/^```yaml\n(.*?)^```/gms), ([, yaml]) => yaml).find((yaml) =>
      yaml.includes(words)
    )!;
  }

  /** Runs the commands that match, in the guide's order. @throws with the stderr of the first that fails */
  async run(pattern: RegExp): Promise<void> {
    const chosen = [...new Set(commands)].filter((command) => pattern.test(command) && !needsNodes.test(command));
    assert.ok(chosen.length > 0, `no command matches ${pattern}`);
    const command = [Deno.execPath(), ...denoArguments()].map(shellWord).join(" ");
    const kaas = `kaas() { ${command} "$@"; }`;
    await outputOf(
      this.kube.run(["bash", "-exo", "pipefail", "-c", [kaas, ...chosen].join("\n")], { cwd: this.folder }),
    );
    for (const command of chosen) this.#untried.delete(command);
  }
}
