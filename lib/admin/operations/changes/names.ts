/** Names that brokers accept, but that no client will ever have. */

import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { type Acl, WILDCARD } from "../../../security/authorization/acl.ts";
import { servedUsers } from "../users.ts";

/** Returns what is wrong with a name that a person has typed, or null. */
export function nameProblem(what: string, name: string): string | null {
  const quoted = `the ${what} ${JSON.stringify(name)}`;
  if (name.trim() === "") return `the ${what} is empty`;
  if (name !== name.trim()) return `${quoted} begins or ends with a space`;
  if (/\p{Cc}/u.test(name)) return `${quoted} has a control character`;
  // The subject of a certificate has commas, and may have a wildcard as its common name.
  if (name.includes("=")) return null;
  if (name.includes(", ")) return `${quoted} is a list; give one name at a time`;
  if (what === "user" && /^user:/i.test(name)) return `${quoted} begins with a prefix; give the plain name`;
  return name.includes("*") ? `${quoted} has a *, which is a wildcard only on its own` : null;
}

/** The names may still be right: users with a certificate or a token are not stored. */
export async function unknownUserWarnings(client: ClusterClient, names: readonly string[]): Promise<string[]> {
  const users = names.length > 0 ? await servedUsers(client).catch(() => null) : null;
  if (users === null || users.mechanisms.size === 0) return [];
  const warnings: string[] = [];
  for (const name of new Set(names)) {
    if (!await users.has(name)) warnings.push(`No user with a password is named ${name}.`);
  }
  return warnings;
}

/** A topic may be created later. Asking for one that the caller may not describe would be audited, so this lists all. */
export async function unknownTopicWarnings(client: ClusterClient, acls: readonly Acl[]): Promise<string[]> {
  const named = acls.filter(({ type, patternType, name }) =>
    type === "topic" && patternType === "literal" && name !== WILDCARD
  );
  const { topics } = await client.metadata(named.length > 0 ? null : []);
  const unknown = new Set(named.map(({ name }) => name)).difference(new Set(topics.map(({ name }) => name)));
  return Array.from(unknown, (name) => `No topic that you may describe is named ${name}.`);
}
