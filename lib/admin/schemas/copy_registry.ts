/** Copies another registry with its IDs, versions, soft deletions and configs. A second run adds what is new. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { type RegisteredSchema, RegistryCode, RegistryError } from "../../registry/api.ts";
import { contextNamed, qualifiedSubject, referencedSubject } from "../../registry/subjects.ts";
import { ignoreMissing, type RegistryClient, restPath } from "./client.ts";

const SUBJECTS_AT_ONCE = 4;

interface CopyOptions {
  /** A list must also have the versions that it refers to. */
  readonly from: RegistryClient | RegisteredSchema[];
  readonly to: RegistryClient;
  /** Receives the source's default context. */
  readonly context?: string | undefined;
}

/**
 * Resolves to the counts when all is durable.
 * @throws {CommandFailure} for invalid schemas only at the end, so that they keep no others from being copied
 * @throws {RegistryError}
 */
export async function copyRegistry(
  { from, to, context = "" }: CopyOptions,
): Promise<{ subjects: number; versions: number }> {
  const targetOf = (subject: string) => qualifiedSubject(subject, contextNamed(context));
  const versions = afterTheirReferences(Array.isArray(from) ? from : await allVersions(from));
  const subjects = [...new Set(versions.map(({ subject }) => subject))];
  const problems: string[] = [];
  for (const version of versions) {
    const problem = await importVersion(to, { ...version, subject: targetOf(version.subject) });
    if (problem !== null) problems.push(problem);
  }
  for (const { subject, version } of versions.filter(({ deleted }) => deleted).reverse()) {
    await to.call("DELETE", restPath`/subjects/${targetOf(subject)}/versions/${version}`).catch(ignoreMissing);
  }
  for (const scope of new Set(["", ...subjects.map((subject) => referencedSubject("", subject)), ...subjects])) {
    const path = scope === "" ? "/config" : restPath`/config/${scope}`;
    const config = !Array.isArray(from) &&
      await from.call<{ compatibilityLevel?: string }>("GET", path).catch(ignoreMissing);
    if (config) {
      await to.call("PUT", restPath`/config/${targetOf(scope)}`, {
        ...config,
        compatibility: config.compatibilityLevel,
      });
    }
  }
  if (problems.length > 0) {
    throw new CommandFailure(`imported all but these, whose IDs new schemas may get: ${problems.join("; ")}`);
  }
  return { subjects: subjects.length, versions: versions.length };
}

async function allVersions(registry: RegistryClient): Promise<RegisteredSchema[]> {
  const subjects = await registry.list<string>("/subjects?deleted=true");
  return (await mapLimited(subjects, SUBJECTS_AT_ONCE, (one) => versionsOf(registry, one))).flat();
}

async function versionsOf(registry: RegistryClient, subject: string): Promise<RegisteredSchema[]> {
  const all = await registry.versions(subject, true);
  const live = new Set(await registry.versions(subject).catch(ignoreMissing));
  return await Array.fromAsync(
    all,
    async (number) => ({ ...await registry.version(subject, number), subject, deleted: !live.has(number) }),
  );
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

/**
 * Resolves to why the schema is invalid, or null. The subject is in import mode only meanwhile. That mode is not put
 * back: an interrupted run has left it.
 */
async function importVersion(registry: RegistryClient, version: RegisteredSchema): Promise<string | null> {
  const modePath = restPath`/mode/${version.subject}?force=true`;
  const former = await registry.call<{ mode: string }>("GET", modePath).catch(ignoreMissing);
  await registry.call("PUT", modePath, { mode: "IMPORT" });
  try {
    await registry.call("POST", restPath`/subjects/${version.subject}/versions`, version);
    return null;
  } catch (error) {
    if (!(error instanceof RegistryError)) throw error;
    const problem = `version ${version.version} of ${version.subject} (ID ${version.id}): ${error.message}`;
    if (error.code === RegistryCode.INVALID_SCHEMA) return problem;
    const isTaken = error.code === RegistryCode.NOT_PERMITTED && error.message.includes("another schema");
    const advice = isTaken ? "; --context NAME keeps the imported IDs apart" : "";
    throw new CommandFailure(`cannot import ${problem}${advice}`);
  } finally {
    await (former && former.mode !== "IMPORT"
      ? registry.call("PUT", modePath, former)
      : registry.call("DELETE", modePath));
  }
}
