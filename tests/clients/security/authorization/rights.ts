/** The sets of rights that every request is tried with, and which of them a request turns out to need. */

import type { Acl, AclOperation, ResourceKind } from "../../../../lib/security/authorization/acl.ts";

type Right = `${AclOperation} ${ResourceKind}`;
export type Rights = readonly Right[];

const on = (type: ResourceKind, ...operations: AclOperation[]) => operations.map((one): Right => `${one} ${type}`);
const configs = ["DescribeConfigs", "AlterConfigs"] as const;
const all: Rights = [
  ...on("topic", "Read", "Write", "Create", "Delete", "Alter", "Describe", ...configs),
  ...on("group", "Read", "Delete", "Describe", ...configs),
  ...on("cluster", "Create", "Delete", "Alter", "Describe", "ClusterAction", "IdempotentWrite", ...configs),
  ...on("transactionalId", "Write", "Describe"),
  ...on("user", "CreateTokens", "DescribeTokens"),
];

/** One for each user: no right, each right alone, combinations (each also with one too few), and all rights. */
export const rightSets: readonly Rights[] = [
  [],
  ...all.map((right) => [right]),
  ["Create topic", "Describe topic"],
  ["Create cluster", "Describe topic"],
  ["Create topic", "DescribeConfigs topic"],
  ["Create cluster", "DescribeConfigs topic"],
  ["Describe group", "Describe topic"],
  ["Describe group", "Read topic"],
  ["Read group", "Describe topic"],
  ["Read group", "Read topic"],
  ["Delete group", "Describe topic"],
  ["Delete group", "Read topic"],
  ["Describe transactionalId", "Describe topic"],
  ["Describe transactionalId", "Write topic"],
  ["Write transactionalId", "Write topic"],
  ["Write transactionalId", "Read topic"],
  ["Write transactionalId", "Describe group"],
  ["Write transactionalId", "Read group"],
  ["Write transactionalId", "Read group", "Describe topic"],
  ["Write transactionalId", "Read group", "Read topic"],
  all,
];

export const users = rightSets.map((_, index) => `u${index}`);

const prefixes: Record<string, string> = { topic: "topic", group: "group", transactionalId: "txn", user: "User:owner" };

/** The ACLs of all users. */
export const acls = rightSets.flatMap((rights, index) =>
  rights.map((right): Partial<Acl> => {
    const [operation, type] = right.split(" ") as [AclOperation, ResourceKind];
    const pattern = type !== "cluster" && { name: prefixes[type], patternType: "prefix" as const };
    return { principal: `User:${users[index]}`, operation, type, ...pattern };
  })
);

/** Describes those of the sufficient sets that include no other one. */
export function leastOf(sufficient: readonly Rights[]): string {
  const implied = (right: Right) => right.replace(/^(Read|Write|Delete|Alter)/, "Describe");
  const includes = (more: Rights, less: Rights) =>
    less.every((right) => more.some((one) => one === right || implied(one) === right));
  return sufficient.filter((set) => !sufficient.some((other) => other !== set && includes(set, other)))
    .map((set) => set.join(" + ") || "none").join(", or ");
}
