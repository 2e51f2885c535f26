/** Collects the licences of the npm packages in a bundle, which holds their code without the files that came with it. */

import { existsSync, readdirSync } from "node:fs";

/** Compiles the console's pages, of which a bundle carries only the result. */
const COMPILER = "sucrase@";

interface Package {
  readonly name: string;
  readonly version: string;
  readonly dependencies: readonly string[];
}

/** What `deno info` says, of a program or of Deno's cache. */
async function info(...program: string[]) {
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["info", "--json", ...program] }).output();
  return JSON.parse(new TextDecoder().decode(stdout));
}

async function packagesOf(program: string): Promise<Package[]> {
  // `npmPackages` has all of the lock file, also what only tests use.
  const { modules, npmPackages }: { modules: { npmPackage?: string }[]; npmPackages: Record<string, Package> } =
    await info(program);
  const used = new Set(modules.flatMap(({ npmPackage }) => npmPackage ?? []).filter((id) => !id.startsWith(COMPILER)));
  for (const id of used) for (const needed of npmPackages[id].dependencies) used.add(needed);
  const packages = Array.from(used, (id) => npmPackages[id]).filter(({ name }) => !name.startsWith("@types/"));
  return packages.sort((a, b) => a.name < b.name ? -1 : 1);
}

/** Finds a package in Deno's cache, which has a folder for each registry. */
function folderOf({ name, version }: Package, npmCache: string): string {
  const found = readdirSync(npmCache).map((registry) => `${npmCache}/${registry}/${name}/${version}`).find((folder) =>
    existsSync(folder)
  );
  if (found === undefined) throw new Error(`${name} ${version} is not in ${npmCache}`);
  return found;
}

/** Returns the packages that `program` uses, with the names and texts of their licences. */
export async function componentsOf(program: string) {
  const { npmCache } = await info();
  return (await packagesOf(program)).map((used) => {
    const folder = folderOf(used, npmCache);
    const files = [...Deno.readDirSync(folder)].filter((entry) =>
      entry.isFile && /^(licen[cs]e|notice|copying)/i.test(entry.name)
    );
    const texts = files.map((file) => Deno.readTextFileSync(`${folder}/${file.name}`).trim());
    const license: string | undefined = JSON.parse(Deno.readTextFileSync(`${folder}/package.json`)).license;
    return { name: used.name, version: used.version, license, texts };
  });
}

/** Returns the licence texts of the packages that `program` uses. */
export async function noticesOf(program: string): Promise<string> {
  const notices = (await componentsOf(program)).map(({ name, version, license, texts }) =>
    [`${name} ${version} (${license})`, ...texts].join("\n\n")
  );
  return `${notices.join(`\n\n${"-".repeat(80)}\n\n`)}\n`;
}
