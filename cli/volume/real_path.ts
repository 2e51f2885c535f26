/** Resolves the links in a path whose end may not exist yet. */

import { basename, dirname, join, resolve } from "node:path";

export async function realPath(path: string): Promise<string> {
  const whole = resolve(path);
  if (dirname(whole) === whole) return whole;
  return await Deno.realPath(whole).catch(async () => join(await realPath(dirname(whole)), basename(whole)));
}
