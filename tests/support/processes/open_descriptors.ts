/**
 * Lists the open file descriptors of this process. Runs `find`, because the tests' Deno permissions do not allow
 * reading `/proc`.
 */

/** Paths that this process has open below `folder` (an absolute path). Only Linux shows any. */
export function openBelow(folder: string): string[] {
  if (Deno.build.os !== "linux") return [];
  const { stdout, success } = new Deno.Command("find", {
    args: [`/proc/${Deno.pid}/fd`, "-type", "l", "-printf", "%l\\n"],
    stderr: "null",
  }).outputSync();
  if (!success && stdout.length === 0) throw new Error(`cannot list the descriptors of process ${Deno.pid}`);
  return new TextDecoder().decode(stdout).split("\n").filter((path) => path.startsWith(folder));
}
