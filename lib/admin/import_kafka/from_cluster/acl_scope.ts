/**
 * Decides which ACLs an import adds. Pure.
 *
 * The *scope* is a set of resource patterns that match nothing which kaas already has. Each ACL of the source is narrowed
 * to the scope. So inside the scope, the added ACLs allow and deny what the source does, and outside it nothing changes.
 */

import { shellWord } from "../../../base/advice.ts";
import { type Acl, aclKey, aclText, type ResourceKind, WILDCARD } from "../../../security/authorization/acl.ts";

export type Pattern = Pick<Acl, "type" | "name" | "patternType">;

export interface Resources {
  /** The topics that are being published, and their groups. */
  readonly imported: readonly Pattern[];
  /** The topics and groups that kaas has. */
  readonly present: readonly Pattern[];
  /** Whether the user has named the topics. The ACLs of other topics then stay behind. */
  readonly namesTopics: boolean;
}

export function literals(type: ResourceKind, names: Iterable<string>): Pattern[] {
  return Array.from(names, (name) => ({ type, name, patternType: "literal" }));
}

/** Returns whether `outer` matches all that `inner` does. Two patterns are either nested or disjoint. */
export function contains(outer: Pattern, inner: Pattern): boolean {
  if (outer.type !== inner.type) return false;
  if (isWildcard(outer) || isWildcard(inner)) return isWildcard(outer);
  return outer.patternType === "prefix"
    ? inner.name.startsWith(outer.name)
    : inner.patternType === "literal" && inner.name === outer.name;
}

/** Returns the ACLs to add to a kaas that has, or will have, other users than the imported applications. */
export function scopedAcls(acls: readonly Acl[], resources: Resources): Acl[] {
  const { present, namesTopics } = resources;
  // A client of the source can name its group `*`, which as a pattern would put all groups into the scope.
  const imported = resources.imported.filter(namesOneResource);
  const wanted = acls.filter((acl) =>
    (acl.type === "topic" || acl.type === "group") && !isWildcard(acl) &&
    (!namesTopics || imported.some((one) => contains(acl, one)))
  );
  const patterns = new Map([...imported, ...wanted].map((one) => [[one.type, one.patternType, one.name].join(), one]));
  const free = [...patterns.values()].filter((pattern) => !present.some((one) => contains(pattern, one)));
  return narrowed(acls, free.filter((inner) => !free.some((outer) => outer !== inner && contains(outer, inner))));
}

/** Returns ACLs that have the effect of `acls` on the resources of `scope`, and none on any other. */
export function narrowed(acls: readonly Acl[], scope: readonly Pattern[]): Acl[] {
  const all = acls.flatMap((acl) =>
    scope.some((one) => contains(one, acl))
      ? acl
      : scope.filter((one) => contains(acl, one)).map(({ name, patternType }) => ({ ...acl, name, patternType }))
  );
  return [...new Map(all.map((acl) => [aclKey(acl), acl])).values()];
}

/** Returns the ACLs for which `others` has no equal or wider one. */
export function lackingIn(others: readonly Acl[], acls: readonly Acl[]): Acl[] {
  const ruleOf = (acl: Acl) => aclKey({ ...acl, name: "", patternType: "literal" });
  const byRule = Map.groupBy(others, ruleOf);
  return acls.filter((acl) => !byRule.get(ruleOf(acl))?.some((other) => contains(other, acl)));
}

/** Returns the command that adds an ACL, or a shell comment if only Kafka's tool can add it. */
export function aclCommand(acl: Acl): string {
  const { principal, host, type, name, patternType, operation, permission } = acl;
  const resources: Partial<Record<ResourceKind, string[]>> = {
    topic: ["--topic", name],
    group: ["--group", name],
    transactionalId: ["--transactional-id", name],
    cluster: ["--on-cluster"],
  };
  const resource = resources[type];
  if (resource === undefined || !principal.startsWith("User:")) {
    return `# With kafka-acls.sh: ${JSON.stringify(aclText(acl))}`;
  }
  const words = ["kaas", "acls", permission.toLowerCase(), principal, "--operation", operation, ...resource];
  if (patternType === "prefix") words.push("--prefix");
  if (host !== WILDCARD) words.push("--host", host);
  return words.map(shellWord).join(" ");
}

/** Returns whether a pattern is neither a prefix nor the wildcard. */
export function namesOneResource({ name, patternType }: Pattern): boolean {
  return patternType === "literal" && name !== WILDCARD;
}

function isWildcard({ name, patternType }: Pattern): boolean {
  return name === WILDCARD && patternType === "literal";
}
