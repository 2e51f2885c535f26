/**
 * The decisions that follow from a set of ACLs, by the rules of Kafka's StandardAuthorizer:
 *
 * 1. A super user may do everything.
 * 2. A matching Deny refuses, and implies no other operation.
 * 3. A matching Allow permits. Read, Write, Delete and Alter imply Describe; AlterConfigs implies DescribeConfigs.
 * 4. Everything else is refused, unless the resource has no ACL at all and `allow.everyone.if.no.acl.found` is set.
 */

import { parseAddress, parseRange } from "../../base/ip_address.ts";
import { type Acl, type AclOperation, aclText, EVERY_USER, operationBits, type ResourceKind, WILDCARD } from "./acl.ts";

/** The bit set of all operations. */
export const EVERY_OPERATION = -1;

const implied: Partial<Record<AclOperation, AclOperation>> = {
  Read: "Describe",
  Write: "Describe",
  Delete: "Describe",
  Alter: "Describe",
  AlterConfigs: "DescribeConfigs",
};

/** The settings that take part in decisions. */
export interface AclPolicy {
  readonly superUsers: readonly string[];
  readonly allowsWithoutAcl: boolean;
}

/** A principal, as `User:NAME`, and its address. */
export interface Subject {
  readonly principal: string;
  readonly host: string;
}

/** A decision, and in words the rule that made it. */
export interface Verdict {
  readonly isAllowed: boolean;
  readonly rule: string;
}

interface Rule {
  readonly acl: Acl;
  readonly operations: number;
  /** Null if the host is `*`, or a name, which matches no client. */
  readonly includes: ((address: bigint) => boolean) | null;
}

/** Splits the value of `super.users`. */
export function superUsersOf(text: string | null): string[] {
  return (text ?? "").split(";").map((user) => user.trim()).filter(Boolean);
}

/** An immutable, indexed set of ACLs. */
export class AclTable {
  /** By resource pattern, then by principal. */
  readonly #rules = new Map<string, Map<string, Rule[]>>();
  /** Longest first. */
  readonly #prefixLengths: ReadonlySet<number>;
  /** The names and prefixes of all ACLs. */
  readonly #names: ReadonlySet<string>;
  /** For each prefix, the first name without an ACL of its own that had this prefix as its longest. */
  readonly #representatives = new Map<string, string>();

  constructor(readonly acls: readonly Acl[], private readonly policy: AclPolicy) {
    for (const [key, same] of Map.groupBy(acls, ({ type, patternType, name }) => patternKey(type, patternType, name))) {
      this.#rules.set(key, Map.groupBy(same.map(ruleOf), ({ acl }) => acl.principal));
    }
    this.#prefixLengths = new Set(
      acls.filter((acl) => acl.patternType === "prefix").map(({ name }) => name.length).sort((a, b) => b - a),
    );
    this.#names = new Set(acls.map(({ name }) => name));
  }

  /** Returns a name that matches the same ACLs. There are at most twice as many such names as ACLs, plus one. */
  representativeOf(name: string): string {
    if (this.#names.has(name)) return name;
    let prefix = "";
    for (const length of this.#prefixLengths) {
      if (!this.#names.has(name.slice(0, length))) continue;
      prefix = name.slice(0, length);
      break;
    }
    return this.#representatives.get(prefix) ?? this.#representatives.set(prefix, name).get(prefix)!;
  }

  /** Returns the bit set of the operations that are allowed on a resource. */
  operations(subject: Subject, type: ResourceKind, name: string): number {
    if (this.policy.superUsers.includes(subject.principal)) return EVERY_OPERATION;
    const rules = this.#matching(subject, type, name);
    if (rules === null) return this.policy.allowsWithoutAcl ? EVERY_OPERATION : 0;
    const sets = { Allow: 0, Deny: 0 };
    for (const { acl, operations } of rules) sets[acl.permission] |= operations;
    return sets.Allow & ~sets.Deny;
  }

  /** Returns the bit set of the operations that are allowed on at least one possible topic (KIP-679). */
  operationsOnAnyTopic(subject: Subject): number {
    // No topic has this character, so it stands for a name that only wider patterns match.
    const other = "\0";
    let operations = this.operations(subject, "topic", other);
    for (const { type, principal, name, patternType } of this.acls) {
      if (type !== "topic" || (principal !== subject.principal && principal !== EVERY_USER)) continue;
      operations |= this.operations(subject, type, patternType === "prefix" ? name + other : name);
    }
    return operations;
  }

  /** Decides one operation, and says why. */
  explain(subject: Subject, operation: AclOperation, type: ResourceKind, name: string): Verdict {
    const bit = operationBits(operation);
    const isAllowed = (this.operations(subject, type, name) & bit) !== 0;
    if (this.policy.superUsers.includes(subject.principal)) return { isAllowed, rule: "super.users" };
    const deciding = this.#matching(subject, type, name)
      ?.find(({ acl, operations }) => (operations & bit) !== 0 && acl.permission === (isAllowed ? "Allow" : "Deny"));
    if (deciding !== undefined) return { isAllowed, rule: aclText(deciding.acl) };
    return { isAllowed, rule: isAllowed ? "allow.everyone.if.no.acl.found" : "no ACL allows it" };
  }

  /** Returns the subject's rules for a resource, or null if the resource has none for anybody. */
  #matching({ principal, host }: Subject, type: ResourceKind, name: string): Rule[] | null {
    const keys = [patternKey(type, "literal", name), patternKey(type, "literal", WILDCARD)];
    for (const length of this.#prefixLengths) {
      if (length <= name.length) keys.push(patternKey(type, "prefix", name.slice(0, length)));
    }
    const patterns = keys.flatMap((key) => this.#rules.get(key) ?? []);
    if (patterns.length === 0) return null;
    const rules = patterns.flatMap((rules) => [...rules.get(principal) ?? [], ...rules.get(EVERY_USER) ?? []]);
    const address = rules.some(({ includes }) => includes !== null) ? parseAddress(host) : null;
    return rules.filter(({ acl, includes }) => acl.host === WILDCARD || (address !== null && includes?.(address)));
  }
}

function patternKey(type: ResourceKind, patternType: Acl["patternType"], name: string): string {
  return `${type} ${patternType} ${name}`;
}

function ruleOf(acl: Acl): Rule {
  const { operation, permission, host } = acl;
  const also = permission === "Allow" ? implied[operation] : undefined;
  const operations = operation === "All" ? EVERY_OPERATION : operationBits(operation, also ?? operation);
  return { acl, operations, includes: host === WILDCARD ? null : parseRange(host) };
}
