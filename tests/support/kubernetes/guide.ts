/** Runs the commands of the Kubernetes guide and reference as they are written. */
import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { codeBlocks, commandsIn } from "../source/markdown.ts";
import { readSource } from "../source/source_files.ts";
import type { KubeServer } from "./kube.ts";
import { outputOf } from "./tools.ts";

const text = ["docs/guides/install-on-kubernetes.md", "docs/reference/kubernetes.md"].map(readSource).join("\n");
/** The YAML examples of the guide and the reference. */
export const examples = codeBlocks(text, "yaml");
const commands = commandsIn(text).filter((command) => /^(kubectl|helm|kaas) /.test(command))
  // Without nodes, no pod becomes ready.
  .map((command) => command.replace(" --wait", ""));
/** The image tag to which the example of an upgrade goes. It changes with each release. */
export const upgradedTag = /^helm upgrade.* image\.tag=(\S+)/m.exec(text)![1];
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
    return examples.find((yaml) => yaml.includes(words))!;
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
