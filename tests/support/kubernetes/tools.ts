/** Runs the pinned `helm` and `kubectl` that `tests/clients/install kube-tools` installs. */
import { installedFolder } from "../clients/toolchain.ts";

export interface ToolResult {
  readonly success: boolean;
  readonly out: string;
  readonly err: string;
}

export interface ToolOptions {
  readonly input?: string;
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** Returns whether the tools are installed. If not, that is reported once. */
export function hasKubeTools(): boolean {
  return installedFolder("kube-tools") !== null;
}

/** Runs a command with the tools first on the PATH. It sees no cluster unless `env` names a kubeconfig. */
export async function runTool(command: readonly string[], { input, cwd, env }: ToolOptions = {}): Promise<ToolResult> {
  const child = new Deno.Command("env", {
    args: [`PATH=${installedFolder("kube-tools")}/bin:${Deno.env.get("PATH")}`, ...command],
    cwd,
    env: { KUBECONFIG: "/dev/null", GOGC: "400", ...env },
    ...{ stdin: input === undefined ? "null" : "piped", stdout: "piped", stderr: "piped" } as const,
  }).spawn();
  // A command that fails early does not read its input.
  if (input !== undefined) await new Blob([input]).stream().pipeTo(child.stdin).catch(() => {});
  const { success, stdout, stderr } = await child.output();
  return { success, out: new TextDecoder().decode(stdout), err: new TextDecoder().decode(stderr) };
}

/** Resolves to a command's stdout. @throws with its stderr if it fails */
export async function outputOf(running: Promise<ToolResult>): Promise<string> {
  const { success, out, err } = await running;
  if (!success) throw new Error(err.trim());
  return out;
}
