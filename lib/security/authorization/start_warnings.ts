/** Finds authorization settings that are valid but do not do what their author probably meant. */

import { ANONYMOUS_PRINCIPAL } from "../../base/principal.ts";
import type { Authorizer } from "./authorizer.ts";

/** Returns one sentence for each problem. The ACLs must have been read. */
export function authorizationWarnings({ mode, policy: { superUsers, allowsWithoutAcl }, table }: Authorizer): string[] {
  if (mode === "off") {
    const isMeant = table.acls.length > 0 || superUsers.length > 0;
    return isMeant ? ["ACLs are not enforced: set authorizer.class.name=StandardAuthorizer"] : [];
  }
  const warnings = superUsers.flatMap((user) => {
    const right = javaSpelling(user);
    return right === user ? [] : [`super.users has a name that matches no certificate: write ${user} as ${right}`];
  });
  if (mode === "trial") warnings.push("ACLs are in trial mode: requests that they would deny are logged and allowed");
  if (superUsers.length === 0) {
    warnings.push("there is no super user: if the ACLs lock everybody out, use kaas acls with --data");
  }
  if (superUsers.includes(ANONYMOUS_PRINCIPAL.id)) {
    warnings.push(
      "User:ANONYMOUS is a super user: whoever reaches a listener without authentication may do everything",
    );
  }
  if (superUsers.some((user) => /,\s*User:/.test(user))) warnings.push("super.users must be separated by semicolons");
  if (allowsWithoutAcl && !table.acls.some(({ type }) => type === "cluster")) {
    warnings.push("everybody may change ACLs: allow.everyone.if.no.acl.found is set, and the cluster has no ACL");
  }
  return warnings;
}

/** Respells a distinguished name that was copied from openssl or keytool. openssl prints its parts in reverse. */
function javaSpelling(principal: string): string {
  const name = principal.replace(/^User:(subject= ?)?/, "");
  if (/^\/\w+=/.test(name)) return `User:${name.slice(1).split(/\/(?=\w+=)/).reverse().join()}`;
  if (!/^\w+ ?=/.test(name)) return principal;
  const parts = name.split(/(?<!\\), (?=\w+ ?=)/).map((part) => part.replace(/^(\w+) = /, "$1="));
  const isReversed = /^\w+ = /.test(name) || parts.at(-1)?.startsWith("CN=");
  return `User:${(isReversed ? parts.reverse() : parts).join()}`;
}
