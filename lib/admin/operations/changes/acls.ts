/** Adds and removes ACLs. */

import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { parseRange } from "../../../base/ip_address.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import {
  type Acl,
  type AclFilter,
  aclProblem,
  EVERY_USER,
  matchesAclFilter,
  operationBits,
  supportedOperations,
  WILDCARD,
} from "../../../security/authorization/acl.ts";
import { aclLines, type AclSource } from "../acls.ts";
import { identityFact, NO_BASIS } from "./basis.ts";
import { lockoutOf } from "./lockout.ts";
import { nameProblem, unknownTopicWarnings, unknownUserWarnings } from "./names.ts";
import { type Plan, shortList } from "./plan.ts";

/** The ACLs of a running cluster, or without `client` those on a volume. */
export interface AclTarget {
  readonly source: AclSource;
  readonly client: ClusterClient | null;
}

export interface AclCreation {
  readonly acls: readonly Acl[];
}

export async function planAclCreation({ source, client }: AclTarget, params: AclCreation): Promise<Plan> {
  const acls = effectiveAcls(params.acls);
  // The subject of a certificate is no user with a password.
  const users = acls.flatMap(({ principal }) => /^User:(?!\*$|ANONYMOUS$)([^=]+)$/.exec(principal)?.[1] ?? []);
  const loss = await lockoutOf(client, { added: acls });
  const warnings = client
    ? [...await unknownUserWarnings(client, users), ...await unknownTopicWarnings(client, acls)]
    : [];
  return {
    subject: subjectOf(acls),
    loss,
    effects: warnings,
    basis: NO_BASIS,
    async run() {
      await source.create(acls);
      return { result: acls, lines: aclLines(acls), warnings };
    },
  };
}

/**
 * Of several operations on several resources, leaves out the pairs that do not exist, such as Write on a group.
 * @throws {UsageError} if a name can never match, or an operation or a resource would be left out altogether
 */
export function effectiveAcls(given: readonly Acl[]): Acl[] {
  const acls = given.filter(({ type, operation }) =>
    // kaas also takes Delete on the cluster for all topics.
    operation === "All" || supportedOperations[type] & operationBits(operation) ||
    (type === "cluster" && operation === "Delete")
  );
  const isLeftOut = ({ type, operation }: Acl) =>
    !acls.some((one) => one.type === type) || !acls.some((one) => one.operation === operation);
  const problems = given.flatMap((acl) =>
    aclProblem(acl) ?? neverMatches(acl) ?? (isLeftOut(acl) ? `a ${acl.type} has no operation ${acl.operation}` : [])
  );
  if (given.length === 0) problems.push("name at least one resource");
  if (problems.length > 0) throw new UsageError([...new Set(problems)]);
  return acls;
}

function neverMatches({ principal, host, type, name, patternType }: Acl): string | null {
  if (host !== WILDCARD && parseRange(host) === null) {
    return `the host ${JSON.stringify(host)} is not an IP address or a CIDR range`;
  }
  const userProblem = principal === EVERY_USER ? null : nameProblem("user", principal.replace(/^[A-Z]\w*:/, ""));
  if (userProblem !== null || (name === WILDCARD && patternType === "literal")) return userProblem;
  if (name.includes(WILDCARD)) {
    return "* is a wildcard only on its own; to match names by prefix, give the prefix without it, as a prefix pattern (--prefix)";
  }
  // ACLs of topics also cover the registry's subjects, such as `shop/money.proto` and `:.old:orders`.
  if (type === "topic" && /[\s,;"']/.test(name)) return `no topic can have the name ${JSON.stringify(name)}`;
  return nameProblem("name", name);
}

export interface AclRemoval {
  readonly filters: readonly AclFilter[];
}

/** Only what was listed goes, even if ACLs are added meanwhile. */
export async function planAclRemoval(
  { source, client }: AclTarget,
  { filters }: AclRemoval,
): Promise<Plan> {
  const isDoomed = (acl: Acl) => filters.some((filter) => matchesAclFilter(filter, acl));
  const doomed = (await source.list()).filter(isDoomed);
  if (doomed.length === 0) throw new CommandFailure("no ACL matches; see kaas acls list");
  const lockout = await lockoutOf(client, { removed: doomed });
  const isWide = filters.some(({ principal, name = WILDCARD }) => principal === EVERY_USER || name === WILDCARD);
  return {
    subject: subjectOf(doomed),
    loss: lockout ?? (isWide ? { question: `Remove ${counted(doomed.length, "ACL")}?`, effects: [] } : null),
    effects: aclLines(doomed),
    basis: () =>
      doomed.map((acl) => identityFact(`the ACL ${aclLines([acl]).at(-1)!.replace(/ +/g, " ").trim()}`, true)),
    async run() {
      await source.remove(doomed);
      return { result: doomed, lines: [`removed ${counted(doomed.length, "ACL")}`, ...aclLines(doomed)] };
    },
  };
}

function subjectOf(acls: readonly Acl[]): string {
  return `the ACLs of ${shortList([...new Set(acls.map(({ principal }) => principal))]).join(", ")}`;
}
