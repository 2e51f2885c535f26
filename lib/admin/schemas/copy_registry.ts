/**
 * Copies another registry with its IDs, versions, soft deletions, aliases, configs and modes.
 * A second run adds what is new.
 *
 * The source's users have chosen its references and aliases, and the copy has an administrator's rights. So those may
 * lead only to subjects that are copied too.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import type { Output } from "../../operations/table.ts";
import { ignoreMissing, type RegisteredSchema, RegistryCode, RegistryError } from "../../registry/api.ts";
import { isConfigField } from "../../registry/bodies.ts";
import {
  contextNamed,
  GLOBAL_SCOPE,
  qualifiedSubject,
  referencedSubject,
  splitSubject,
} from "../../registry/subjects.ts";
import { RegistryClient, restPath } from "./client.ts";

const SUBJECTS_AT_ONCE = 4;

interface CopyOptions {
  /** The source: a registry, or a list of versions that includes every version that they reference. */
  readonly from: RegistryClient | RegisteredSchema[];
  readonly to: RegistryClient;
  /** Receives the source's default context. */
  readonly context?: string | undefined;
}

export interface CopiedRegistry {
  readonly subjects: number;
  readonly versions: number;
  /** What the user should know about the result. */
  readonly notes: string[];
}

/** What a scope of the source sets itself. */
interface Settings {
  readonly scope: string;
  readonly config: { readonly alias?: string | null };
  readonly mode: string | undefined;
}

/**
 * Resolves when all is durable.
 * @throws {CommandFailure} for refused schemas and configs only at the end, so that they keep no others from being copied
 * @throws {RegistryError}
 */
export async function copyRegistry({ from, to, context = "" }: CopyOptions): Promise<CopiedRegistry> {
  const targetOf = (subject: string) => qualifiedSubject(subject, contextNamed(context));
  const source = Array.isArray(from) ? null : from;
  const found = Array.isArray(from) ? { versions: from, settings: [], notes: [] } : await readRegistry(from);
  const versions = afterTheirReferences(found.versions);
  const subjects = new Set(versions.map(({ subject }) => subject));
  const isApart = targetOf("") !== "";
  // The global scope would also govern the subjects that are here already.
  const settings = found.settings.filter(({ scope }) => !isApart || scope !== GLOBAL_SCOPE);
  const notes = [...found.notes];
  if (settings.length < found.settings.length) notes.push(`The config and mode of ${GLOBAL_SCOPE} were left out.`);
  const setMode = (scope: string, mode: string) =>
    to.call("PUT", restPath`/mode/${targetOf(scope)}?force=true`, { mode });
  const problems: string[] = [];
  const targets = new Set(Array.from(subjects, targetOf));
  const leadsOut = (scope: string, link: string) => !targets.has(referencedSubject(link, targetOf(scope)));

  // An earlier run may have copied read-only modes, which would reject this run's writes.
  for (const { scope, mode } of settings) if (mode?.startsWith("READONLY")) await setMode(scope, "READWRITE");
  // An earlier run may also have copied aliases, which would redirect a subject's versions to the alias's target.
  for (const { scope, config } of settings) {
    if (config.alias && subjects.has(scope)) {
      await to.call("PUT", restPath`/config/${targetOf(scope)}`, { alias: null });
    }
  }
  for (const [scope, own] of Map.groupBy(versions, ({ subject }) => referencedSubject("", subject))) {
    const id = await highestId(source, own);
    // Reserve the IDs in both the original and the target context. A producer that is unaware of contexts keeps
    // registering in the default context, where a new ID could shadow an imported ID.
    for (const one of new Set([scope, targetOf(scope)])) await reserveIds(to, splitSubject(one).context, id);
  }
  for (const version of versions) {
    const copy = { ...version, subject: targetOf(version.subject) };
    const stray = version.references?.find(({ subject }) => leadsOut(version.subject, subject));
    if (stray) problems.push(problemOf(copy, `it refers to ${stray.subject}, which is not part of the import`));
    else problems.push(...await importVersion(to, copy));
  }
  for (const { subject, version } of versions.filter(({ deleted }) => deleted).reverse()) {
    await to.call("DELETE", restPath`/subjects/${targetOf(subject)}/versions/${version}`).catch(ignoreMissing);
  }
  for (const { scope, config } of settings) {
    const isStray = config.alias && leadsOut(scope, config.alias);
    if (isStray) notes.push(`The alias ${targetOf(scope)} was left out: ${config.alias} is not part of the import.`);
    problems.push(...await importConfig(to, targetOf(scope), isStray ? { ...config, alias: null } : config));
  }
  for (const { scope, mode } of settings) {
    if (mode === undefined) continue;
    await setMode(scope, mode);
    if (mode !== "READWRITE") {
      notes.push(`${targetOf(scope) || "The registry"} has the mode ${mode}, as in the source.`);
    }
  }
  if (problems.length > 0) throw new CommandFailure(`imported all but these: ${problems.join("; ")}`);
  for (const version of isApart ? versions : []) {
    if (!await isHidden(to, version)) continue;
    notes.push(
      `ID ${version.id} of ${version.subject} already means another schema here. ` +
        `Consumers of the old records must ask in the context ${contextNamed(context)}.`,
    );
  }
  return { subjects: subjects.size, versions: versions.length, notes };
}

/** Adds what a topic from another cluster's backup needs. */
export async function bringSchemas(
  client: ClusterClient,
  { versions, highestIds }: Output<"RestoreTopic">["schemas"],
): Promise<void> {
  const to = RegistryClient.of(client);
  for (const { context, id } of highestIds) await reserveIds(to, context, id);
  await copyRegistry({ from: [...versions], to });
}

/** Keeps new schemas of a context from getting this ID, or a lower one. */
async function reserveIds(registry: RegistryClient, context: string, id: number): Promise<void> {
  await registry.call("PUT", restPath`/contexts/${context}/kaas/highest-id/${id}`);
}

/**
 * Returns whether a schema that was imported into a context is shadowed: a consumer that is unaware of contexts gets a
 * different schema for its ID.
 */
async function isHidden(registry: RegistryClient, { id, subject, schema }: RegisteredSchema): Promise<boolean> {
  const path = restPath`/schemas/ids/${id}?subject=${subject}`;
  const found = await registry.call<RegisteredSchema>("GET", path).catch(ignoreUnsupported);
  return found?.subject === subject && found.schema !== schema;
}

/** A `catch` handler for the calls that not all registries have. Proxies refuse an unknown path in many ways. */
function ignoreUnsupported(error: unknown): undefined {
  if (!(error instanceof RegistryError && error.status < 500)) throw error;
}

/** Returns the highest ID that the source has assigned. Old records may use the IDs of permanently deleted schemas. */
async function highestId(source: RegistryClient | null, versions: readonly RegisteredSchema[]): Promise<number> {
  const { id, subject } = versions.reduce((highest, one) => one.id > highest.id ? one : highest);
  const path = restPath`/schemas/ids/${id}?subject=${subject}&fetchMaxId=true`;
  const found = await source?.call<{ maxId?: number }>("GET", path).catch(ignoreUnsupported);
  return Math.max(id, found?.maxId ?? 0);
}

async function readRegistry(source: RegistryClient) {
  const subjects = await source.list<string>("/subjects?deleted=true");
  const { settings, notes } = await allSettings(source, subjects);
  const aliases = new Set(settings.filter(({ config }) => config.alias).map(({ scope }) => scope));
  const read = (subject: string) =>
    aliases.has(subject) ? versionsOfAlias(source, subject) : versionsOf(source, subject);
  const versions = (await mapLimited(subjects, SUBJECTS_AT_ONCE, read)).flat();
  return { versions, settings, notes };
}

async function allSettings(
  source: RegistryClient,
  subjects: readonly string[],
): Promise<{ settings: Settings[]; notes: string[] }> {
  const listed = await source.list<string>("/kaas/scopes?").catch(ignoreUnsupported);
  const scopes = new Set([
    "",
    ...subjects.map((one) => referencedSubject("", one)),
    ...subjects,
    ...listed ?? await guessedScopes(source),
  ]);
  const settings = await mapLimited([...scopes], SUBJECTS_AT_ONCE, async (scope) => {
    const read = <T>(kind: string) =>
      source.call<T>("GET", `/${kind}${scope && restPath`/${scope}`}`).catch(ignoreMissing);
    const config = await read<object>("config") ?? {};
    const { mode } = await read<{ mode?: string }>("mode") ?? {};
    // The top-level and global scopes report READWRITE even if nobody has set a mode.
    const isDefault = mode === "READWRITE" && ["", GLOBAL_SCOPE].includes(scope);
    return { scope, config, mode: isDefault ? undefined : mode };
  });
  const unlisted =
    "The source cannot list the configs and modes of subjects without versions. If it has any, set them by hand.";
  return { settings, notes: listed ? [] : [unlisted] };
}

/** Returns the scopes without versions that Confluent's API reveals: contexts, and the aliases of subjects. */
async function guessedScopes(source: RegistryClient): Promise<string[]> {
  const contexts = await source.list<string>("/contexts?").catch(ignoreUnsupported) ?? [];
  const latest = await Array.fromAsync(source.latestVersions("", true, true)).catch(ignoreUnsupported) ?? [];
  return [...contexts.map((one) => qualifiedSubject("", one)), ...latest.flatMap(({ aliases }) => aliases ?? [])];
}

/** Sets each field in a separate request, so that an unsupported field does not fail the rest. Returns the errors. */
async function importConfig(registry: RegistryClient, scope: string, config: object): Promise<string[]> {
  const problems: string[] = [];
  for (const [field, value] of Object.entries(config).filter(([, value]) => value !== null)) {
    // The registry would ignore the field, but the source may obey it.
    if (!isConfigField(field)) {
      problems.push(`the config of ${scope || "the registry"}: kaas does not know ${field}`);
      continue;
    }
    await registry.call("PUT", restPath`/config/${scope}`, { [field]: value }).catch((error) => {
      if (!(error instanceof RegistryError && error.status === 422)) throw error;
      problems.push(`the config of ${scope || "the registry"}: ${error.message}`);
    });
  }
  return problems;
}

/** A subject that was renamed by an alias keeps its former versions, and old records name their IDs. */
async function versionsOfAlias(registry: RegistryClient, subject: string): Promise<RegisteredSchema[]> {
  const all = await registry.ownVersions(subject, true);
  const live = new Set((await registry.ownVersions(subject, false)).map(({ version }) => version));
  return all.map((one) => ({ ...one, deleted: !live.has(one.version) }));
}

async function versionsOf(registry: RegistryClient, subject: string): Promise<RegisteredSchema[]> {
  const all = await registry.versions(subject, true);
  const live = new Set(await registry.versions(subject).catch(ignoreMissing));
  return await Array.fromAsync(all, async (number) => {
    const found = await registry.version(subject, number);
    // An alias that was set meanwhile would put another subject's schemas under this name, which has other ACLs.
    if (referencedSubject(found.subject ?? subject, subject) !== subject) {
      throw new CommandFailure(`the source answers for ${subject} with another subject; run the import again`);
    }
    return { ...found, subject, deleted: !live.has(number) };
  });
}

function afterTheirReferences(versions: readonly RegisteredSchema[]): RegisteredSchema[] {
  const left = new Map(versions.map((one) => [`${one.subject}/${one.version}`, one]));
  const ordered: RegisteredSchema[] = [];
  const visit = (key: string) => {
    const next = left.get(key);
    if (next === undefined) return;
    left.delete(key);
    for (const { subject, version } of next.references ?? []) {
      visit(`${referencedSubject(subject, next.subject)}/${version}`);
    }
    ordered.push(next);
  };
  for (const key of left.keys()) visit(key);
  return ordered;
}

function problemOf({ version, subject, id }: RegisteredSchema, reason: string): string {
  return `version ${version} of ${subject} (ID ${id}): ${reason}`;
}

/**
 * Registers a version, with its subject temporarily in IMPORT mode. Resolves to the reason if the schema is refused.
 * The former mode is restored, unless it was IMPORT too, which counts as a leftover of an interrupted run.
 */
async function importVersion(registry: RegistryClient, version: RegisteredSchema): Promise<string[]> {
  const modePath = restPath`/mode/${version.subject}?force=true`;
  const former = await registry.call<{ mode: string }>("GET", modePath).catch(ignoreMissing);
  await registry.call("PUT", modePath, { mode: "IMPORT" });
  try {
    await registry.call("POST", restPath`/subjects/${version.subject}/versions`, version);
    return [];
  } catch (error) {
    if (!(error instanceof RegistryError)) throw error;
    const problem = problemOf(version, error.message);
    if (error.code === RegistryCode.INVALID_SCHEMA || error.code === RegistryCode.TOO_LARGE) return [problem];
    const isTaken = error.code === RegistryCode.NOT_PERMITTED && error.message.includes("another schema");
    const advice = isTaken ? "; --context NAME keeps the imported IDs apart" : "";
    throw new CommandFailure(`cannot import ${problem}${advice}`);
  } finally {
    await (former && former.mode !== "IMPORT"
      ? registry.call("PUT", modePath, former)
      : registry.call("DELETE", modePath));
  }
}
