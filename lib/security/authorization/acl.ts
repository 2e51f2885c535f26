/** ACLs: their parts, Kafka's codes for them, and filters. The names are those of Strimzi's KafkaUser. */

import { parseRange } from "../../base/ip_address.ts";

/** Kafka's codes. In a set of operations, bit n stands for the operation with code n (KIP-430). */
export const operationCodes = {
  All: 2,
  Read: 3,
  Write: 4,
  Create: 5,
  Delete: 6,
  Alter: 7,
  Describe: 8,
  ClusterAction: 9,
  DescribeConfigs: 10,
  AlterConfigs: 11,
  IdempotentWrite: 12,
  CreateTokens: 13,
  DescribeTokens: 14,
  TwoPhaseCommit: 15,
} as const;
export const resourceCodes = {
  topic: 2,
  group: 3,
  cluster: 4,
  transactionalId: 5,
  delegationToken: 6,
  user: 7,
} as const;
export const patternCodes = { literal: 3, prefix: 4 } as const;
export const permissionCodes = { Deny: 2, Allow: 3 } as const;

export type AclOperation = keyof typeof operationCodes;
export type ResourceKind = keyof typeof resourceCodes;

/** The name of the one resource of type `cluster`. */
export const CLUSTER = "kafka-cluster";
/** Stands for every host, or as a literal name for every resource. */
export const WILDCARD = "*";
export const EVERY_USER = "User:*";

/** One rule: a principal is allowed or denied an operation on the matching resources. */
export interface Acl {
  readonly principal: string;
  /** An address, a CIDR range (KIP-1276) or `*`. */
  readonly host: string;
  readonly type: ResourceKind;
  readonly name: string;
  readonly patternType: keyof typeof patternCodes;
  readonly operation: AclOperation;
  readonly permission: keyof typeof permissionCodes;
}

/** Selects ACLs by the fields that are set. `match` selects all patterns that cover `name`. */
export type AclFilter = Partial<Omit<Acl, "patternType">> & { readonly patternType?: Acl["patternType"] | "match" };

/** Returns the bit set of these operations. */
export function operationBits(...operations: AclOperation[]): number {
  return operations.reduce((set, operation) => set | 1 << operationCodes[operation], 0);
}

const COMMON = operationBits("Describe", "DescribeConfigs", "AlterConfigs");

/** The operations that requests need on each type of resource. */
export const supportedOperations: Readonly<Record<ResourceKind, number>> = {
  topic: COMMON | operationBits("Read", "Write", "Create", "Delete", "Alter"),
  group: COMMON | operationBits("Read", "Delete"),
  cluster: COMMON | operationBits("Create", "Alter", "ClusterAction", "IdempotentWrite"),
  transactionalId: operationBits("Describe", "Write", "TwoPhaseCommit"),
  delegationToken: operationBits("Describe"),
  user: operationBits("CreateTokens", "DescribeTokens"),
};

/** Returns the name in a table of codes that `text` spells, ignoring case, `_` and `-`. */
export function parseCodeName<Name extends string>(codes: Record<Name, number>, text: string): Name | undefined {
  if (Object.hasOwn(codes, text)) return text as Name;
  const plain = text.replace(/[_-]/g, "").toLowerCase();
  return (Object.keys(codes) as Name[]).find((name) => name.toLowerCase() === plain);
}

/** Returns why an ACL cannot be created, or null. */
export function aclProblem({ type, name, principal, host }: Acl): string | null {
  if (type === "cluster" && name !== CLUSTER) return `the name of the cluster resource must be ${CLUSTER}`;
  if (name === "") return "the resource name is empty";
  if (host === "") return "the host is empty";
  if (!principal.includes(":")) return `the principal ${principal} must have the form User:NAME`;
  // Kafka allows the length of an IPv4 range two digits.
  const isBadRange = host.includes("/") && (parseRange(host) === null || /^[\d.]+\/\d{3}$/.test(host));
  return isBadRange ? `the host ${host} is not a valid CIDR range` : null;
}

/** Returns whether the filter selects the ACL. */
export function matchesAclFilter(filter: AclFilter, acl: Acl): boolean {
  const { name, patternType } = filter;
  const isNamed = patternType === "match"
    ? name === undefined || covers(acl, name)
    : fits(name, acl.name) && fits(patternType, acl.patternType);
  return isNamed && fits(filter.type, acl.type) && fits(filter.principal, acl.principal) &&
    fits(filter.host, acl.host) && fits(filter.operation, acl.operation) && fits(filter.permission, acl.permission);
}

function fits(wanted: string | undefined, value: string): boolean {
  return wanted === undefined || wanted === value;
}

function covers({ name, patternType }: Acl, resource: string): boolean {
  return patternType === "prefix" ? resource.startsWith(name) : name === WILDCARD || name === resource;
}

/** Returns a text that is equal for equal ACLs only. */
export function aclKey({ principal, host, type, name, patternType, operation, permission }: Acl): string {
  return JSON.stringify([principal, type, name, patternType, permission, host, operation]);
}

/** Describes an ACL: `Allow User:alice Read on topic prefix orders- from 10.0.0.0/8`. */
export function aclText({ principal, host, type, name, patternType, operation, permission }: Acl): string {
  const resource = `${type} ${patternType === "prefix" ? "prefix " : ""}${name}`;
  return `${permission} ${principal} ${operation} on ${resource}${host === WILDCARD ? "" : ` from ${host}`}`;
}
