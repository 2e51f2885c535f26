/**
 * Writes the licences of the npm packages that a program uses into one text file: part of the `compile` task, since the
 * executable holds their code without the files that came with it.
 *
 *     deno run --allow-read --allow-write --allow-run deploy/notices.ts main.ts dist/NOTICES.txt
 */

/** The console's pages import these, and the program carries them as text. */
const FOR_BROWSER = ["preact", "uplot"];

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

const [program, target] = Deno.args;
// `npmPackages` has all of the lock file, also what only tests use.
const { modules, npmPackages }: { modules: { npmPackage?: string }[]; npmPackages: Record<string, Package> } =
  await info(program);
const used = new Set([
  ...modules.flatMap(({ npmPackage }) => npmPackage ?? []),
  ...Object.keys(npmPackages).filter((id) => FOR_BROWSER.includes(npmPackages[id].name)),
]);
for (const id of used) for (const needed of npmPackages[id].dependencies) used.add(needed);
const packages = Array.from(used, (id) => npmPackages[id]).filter(({ name }) => !name.startsWith("@types/"));
packages.sort((a, b) => a.name < b.name ? -1 : 1);
const { npmCache } = await info();
/** One for each registry. */
const caches = [...Deno.readDirSync(npmCache)].map(({ name }) => `${npmCache}/${name}`);

/** A package's folder in Deno's cache. */
function folderOf({ name, version }: Package): string {
  const found = caches.map((cache) => `${cache}/${name}/${version}`).find((folder) => {
    try {
      return Deno.statSync(folder).isDirectory;
    } catch {
      return false;
    }
  });
  if (found === undefined) throw new Error(`${name} ${version} is not in ${npmCache}`);
  return found;
}

const notices: string[] = [];
for (const one of packages) {
  const folder = folderOf(one);
  const files = [...Deno.readDirSync(folder)].filter((entry) =>
    entry.isFile && /^(licen[cs]e|notice|copying)/i.test(entry.name)
  );
  const texts = files.map((file) => Deno.readTextFileSync(`${folder}/${file.name}`).trim());
  const { license } = JSON.parse(Deno.readTextFileSync(`${folder}/package.json`));
  notices.push([`${one.name} ${one.version} (${license})`, ...texts].join("\n\n"));
}
Deno.writeTextFileSync(target, `${notices.join(`\n\n${"-".repeat(80)}\n\n`)}\n`);
