/** Implements `kaas schemas`. */

import { extname } from "node:path";
import { valueFact } from "../../../lib/admin/operations/changes/basis.ts";
import { RegistryClient, restPath, SCHEMA_TYPES } from "../../../lib/admin/schemas/client.ts";
import { copyRegistry } from "../../../lib/admin/schemas/copy_registry.ts";
import { differenceLines, readableText } from "../../../lib/admin/schemas/differences.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { parseInputJson } from "../../../lib/base/input_json.ts";
import { decodeText, utf8Chunks } from "../../../lib/base/text_decoding.ts";
import { printable, table } from "../../../lib/base/text_table.ts";
import { ignoreMissing, type Reference, type RegisteredSchema } from "../../../lib/registry/api.ts";
import { joinedUpTo, LARGE_FILE_MIB } from "../../../lib/volume/disk/input_file.ts";
import type { CommandContext } from "../../command_context.ts";
import type { Input } from "../../streams.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { askPassword } from "../login.ts";
import { perform } from "../perform.ts";

type Options<Own> = ConnectedOptions & Readonly<Own>;
type FileOptions = Options<{ subject: string; file: string; type?: string; reference?: Reference[]; normalize?: true }>;

const MAX_EXPORTED_MIB = 128;

export async function list(context: CommandContext, prefix: string | undefined, options: Options<{ deleted?: true }>) {
  const all = await withRegistry(
    context,
    options,
    (registry) => Array.fromAsync(registry.latestVersions(prefix, options.deleted)),
  );
  const rows = all.map((
    one,
  ) => [one.subject + (one.deleted ? " (deleted)" : ""), one.schemaType!, one.version, one.id]);
  printResult(
    context,
    options,
    all,
    () => all.length === 0 ? "No schemas.\n" : table(["SUBJECT", "TYPE", "#VERSION", "#ID"], rows),
  );
}

export async function show(
  context: CommandContext,
  options: Options<{ subject?: string; version?: number; id?: number }>,
) {
  const { subject = "", version, id } = options;
  if (id === undefined ? subject === "" : version !== undefined) {
    throw new UsageError(["expected SUBJECT [VERSION], or --id"]);
  }
  const found = await withRegistry(
    context,
    options,
    (registry) =>
      id === undefined
        ? registry.version(subject, version)
        : registry.call<RegisteredSchema>("GET", restPath`/schemas/ids/${id}?subject=${subject}`),
  );
  printResult(context, options, found, () => lines(readableText(found).split(/\r?\n/)));
}

export async function register(context: CommandContext, options: FileOptions) {
  const path = restPath`/subjects/${options.subject}/versions?normalize=${options.normalize ?? false}`;
  const registered = await submit<RegisteredSchema>(context, options, path);
  printResult(
    context,
    options,
    registered,
    ({ subject, version, id }) => lines([`Version ${version} of ${subject} has the ID ${id}.`]),
  );
}

/** Resolves to whether the schema is compatible. */
export async function check(context: CommandContext, options: FileOptions): Promise<boolean> {
  const { subject, file, normalize = false } = options;
  const path = restPath`/compatibility/subjects/${subject}/versions?verbose=true&normalize=${normalize}`;
  const { messages } = await submit<{ messages: string[] }>(context, options, path);
  const isCompatible = messages.length === 0;
  const versions = await withRegistry(context, options, (registry) => registry.versions(subject).catch(ignoreMissing));
  const hasVersions = versions !== undefined;
  const verdict = hasVersions
    ? `${file} is ${isCompatible ? "" : "not "}compatible with ${subject}.`
    : `${subject} has no versions, so there is nothing to compare ${file} with.`;
  printResult(
    context,
    options,
    { isCompatible, hasVersions, messages },
    () => lines([verdict, ...messages.map((one) => `  ${one}`)]),
  );
  return isCompatible;
}

export async function compare(
  context: CommandContext,
  options: Options<{ subject: string; from?: number; to?: number }>,
) {
  const { subject } = options;
  const result = await withRegistry(context, options, async (registry) => {
    const from = options.from ?? (await registry.versions(subject)).at(-2);
    if (from === undefined) throw new CommandFailure(`${subject} has only one version`);
    const later = await registry.version(subject, options.to);
    return { from, to: later.version, lines: differenceLines(await registry.version(subject, from), later) };
  });
  printResult(
    context,
    options,
    result,
    ({ from, to }) => lines([`--- version ${from}`, `+++ version ${to}`, ...result.lines]),
  );
}

export async function compatibility(context: CommandContext, subject: string, options: Options<{ set?: string }>) {
  const path = restPath`/config/${subject}?defaultToGlobal=true`;
  const config = await withRegistry(context, options, async (registry) => {
    if (options.set !== undefined) await registry.call("PUT", path, { compatibility: options.set });
    return await registry.call<{ compatibilityLevel: string }>("GET", path);
  });
  printResult(context, options, config, () => `${config.compatibilityLevel}\n`);
}

export async function deleteSchemas(
  context: CommandContext,
  options: Options<{ subject: string; version?: number; permanent?: true; yes?: true }>,
) {
  const { subject, version, permanent } = options;
  const what = `${version === undefined ? "all versions" : `version ${version}`} of ${subject}`;
  const path = restPath`/subjects/${subject}` + (version === undefined ? "" : `/versions/${version}`);
  const question = `Delete ${what}${permanent ? ", so that their records cannot be decoded" : ""}?`;
  await perform(context, options, (client) => ({
    subject: `subject ${subject}`,
    loss: { question, effects: [] },
    async basis() {
      const versions = await RegistryClient.of(client).versions(subject).catch(ignoreMissing);
      return [valueFact(`the list of versions of ${subject}`, versions)];
    },
    async run() {
      const registry = RegistryClient.of(client);
      if (permanent) await registry.call("DELETE", path).catch(ignoreMissing);
      const deleted = await registry.call<number | number[]>("DELETE", `${path}?permanent=${permanent ?? false}`);
      return { result: { subject, versions: [deleted].flat() }, lines: [`Deleted ${what}.`] };
    },
  }), null);
}

export async function importRegistry(context: CommandContext, source: string, options: Options<{ context?: string }>) {
  const isUrl = URL.canParse(source);
  if (isUrl && !/^https?:$/.test(URL.parse(source)?.protocol ?? "")) {
    throw new UsageError(["URL: expected an http or https URL"]);
  }
  const exported = isUrl ? undefined : await readExported(context, source);
  const url = isUrl ? await withPassword(context, source) : source;
  const copied = await withCluster(
    context,
    options,
    (client) =>
      copyRegistry({
        from: exported ?? RegistryClient.at(url, client.timeoutMs),
        to: RegistryClient.of(client),
        context: options.context,
      }),
  );
  printResult(
    context,
    options,
    copied,
    ({ subjects, versions, notes }) =>
      lines([`Imported ${counted(versions, "version")} of ${counted(subjects, "subject")}.`, ...notes]),
  );
}

/** Completes a URL that names only a user, so that the password need not be on the command line. */
async function withPassword({ environment }: CommandContext, source: string): Promise<string> {
  const url = new URL(source);
  if (url.username === "" || url.password !== "") return source;
  const variable = "KAAS_CLIENT_REGISTRY_PASSWORD";
  url.password = encodeURIComponent(environment[variable] ?? await askPassword(`Password for ${url.host}`, variable));
  return url.href;
}

/** Reads the schemas from the first line of an export. Stops there, since many records may follow. */
async function readExported({ streams }: CommandContext, file: string): Promise<RegisteredSchema[]> {
  const line = await firstLineOf(await streams.input(file));
  const first = Object(await Promise.try(() => parseInputJson(line)).catch(() => null));
  // An export without schemas begins with a record, or is empty.
  if (first.diverged === true || line === "") return [];
  const found = first.schemas;
  if (Array.isArray(found) && found.every((one) => typeof one?.subject === "string" && one.id > 0)) return found;
  throw new CommandFailure(`${file} was not written by kaas diverged --export`);
}

/** Returns the first line that is not blank; "" if there is none. */
async function firstLineOf({ name, chunks }: Input): Promise<string> {
  let line = "";
  let bytes = 0;
  try {
    for await (const chunk of utf8Chunks(chunks)) {
      const [start, next] = (line === "" ? `${chunk}`.trimStart() : `${chunk}`).split("\n", 2);
      line += start;
      if (next !== undefined) break;
      bytes += chunk.length;
      if (bytes > MAX_EXPORTED_MIB * 2 ** 20) throw new SyntaxError(`larger than the limit of ${MAX_EXPORTED_MIB} MiB`);
    }
  } catch (error) {
    throw error instanceof SyntaxError ? new CommandFailure(`${name}: its first line is ${error.message}`) : error;
  }
  return line;
}

function withRegistry<T>(
  context: CommandContext,
  options: ConnectedOptions,
  run: (registry: RegistryClient) => Promise<T>,
) {
  return withCluster(context, options, (client) => run(RegistryClient.of(client)));
}

async function submit<T>(context: CommandContext, options: FileOptions, path: string): Promise<T> {
  const { file, type = SCHEMA_TYPES[extname(file).toLowerCase()], reference: references } = options;
  if (type === undefined) {
    throw new UsageError([`--type: needed, since ${file} does not end in .avsc, .proto or .json`]);
  }
  const { name, chunks } = await context.streams.input(file);
  const schema = await joinedUpTo(chunks, LARGE_FILE_MIB).then(decodeText).catch((error) => {
    throw error instanceof CommandFailure ? error : new CommandFailure(`cannot read ${name}: ${error.message}`);
  });
  return await withRegistry(
    context,
    options,
    (registry) => registry.call("POST", path, { schema, schemaType: type.toUpperCase(), references }),
  );
}

/** Joins lines for output. Escapes control characters, because the texts come from other users. */
function lines(texts: readonly string[]): string {
  return texts.map((text) => `${text.split("\t").map((piece) => printable(piece)).join("\t")}\n`).join("");
}
