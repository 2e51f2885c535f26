/**
 * Reads files that a person names, which may be pipes: `-`, `/dev/stdin`, or a shell's `<(…)`. Deno opens most of those
 * names only with all permissions.
 */

/** The content of each pipe, by path. A pipe can be read only once, but a token file is read at each authentication. */
const pipes = new Map<string, Promise<Uint8Array>>();

/** Returns `-` for any name of standard input, and otherwise a name that Deno may open. */
export function inputPath(path: string): string {
  const direct = path.replace(/^\/proc\/self\/fd\//, "/dev/fd/");
  return direct === "/dev/stdin" || direct === "/dev/fd/0" ? "-" : direct;
}

/** Returns whether a path names a file descriptor of this process, so that no other process can use the path. */
export function isDescriptor(path: string): boolean {
  return /^(-|\/dev\/fd\/\d+)$/.test(inputPath(path));
}

/** Returns all bytes of a file or pipe. @throws {Error} as `Deno.readFile` does */
export function readInput(given: string): Promise<Uint8Array> {
  const path = inputPath(given);
  if (!isDescriptor(path)) return Deno.readFile(path);
  if (!pipes.has(path)) pipes.set(path, path === "-" ? new Response(Deno.stdin.readable).bytes() : Deno.readFile(path));
  return pipes.get(path)!;
}

/** Like {@link readInput}, for UTF-8. */
export async function readInputText(path: string): Promise<string> {
  return new TextDecoder().decode(await readInput(path));
}
