/** Serves the pages' files from memory. No request names a path on disk. */

import type { WebFiles } from "../build.ts";

/** In a bundle, this file beside the modules holds the {@link WebFiles}. */
export const BUNDLED_FILES = "console.json";

const types: Record<string, string> = { html: "text/html", css: "text/css", svg: "image/svg+xml" };
let loading: Promise<WebFiles> | undefined;

async function load(): Promise<WebFiles> {
  const isBundle = !import.meta.url.endsWith(".ts");
  if (isBundle) return JSON.parse(await Deno.readTextFile(new URL(BUNDLED_FILES, import.meta.url)));
  // The bundler cannot follow a computed import URL, which keeps `build.ts` and its compiler out of bundles.
  return (await import(new URL("../build.ts", import.meta.url).href)).buildWebFiles();
}

/** Returns the file for a URL's path, or null. */
export async function webFile(pathname: string): Promise<{ type: string; body: string } | null> {
  const files = await (loading ??= load());
  const path = pathname.slice(1) || "index.html";
  if (!Object.hasOwn(files, path)) return null;
  return { type: types[path.split(".").at(-1)!] ?? "text/javascript", body: files[path] };
}
