/** The actions of `kaas acls`. */

import { type AclSource, servedAcls, storedAcls } from "../../../lib/admin/operations/acls.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { parseAddress, parseRange } from "../../../lib/base/ip_address.ts";
import { table } from "../../../lib/base/text_table.ts";
import {
  type Acl,
  type AclFilter,
  type AclOperation,
  aclProblem,
  CLUSTER,
  EVERY_USER,
  matchesAclFilter,
  operationCodes,
  parseCodeName,
  WILDCARD,
} from "../../../lib/security/authorization/acl.ts";
import { AclStore } from "../../../lib/security/authorization/acl_store.ts";
import { AclTable } from "../../../lib/security/authorization/acl_table.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { type ExitCode, exitCode } from "../../exit.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { withVolumeState } from "../volume_state.ts";

interface AclOptions extends ConnectedOptions {
  readonly data?: string;
  readonly topic?: string[];
  readonly group?: string[];
  readonly transactionalId?: string[];
  readonly onCluster?: true;
  readonly prefix?: true;
  readonly read?: true;
  readonly write?: true;
  readonly describe?: true;
  readonly operation?: string[];
  readonly host?: string;
  readonly deny?: true;
  readonly yes?: true;
}

export async function add(context: CommandContext, user: string, permission: Acl["permission"], options: AclOptions) {
  const { host = WILDCARD } = options;
  const acls = actsOf(options).map((act): Acl => ({ principal: principalOf(user), host, ...act, permission }));
  const problems = acls.flatMap((acl) => aclProblem(acl) ?? []);
  if (host !== WILDCARD && parseRange(host) === null) {
    throw new UsageError(["--host: expected an IP address or a CIDR range"]);
  }
  if (acls.some(({ name }) => name.includes(WILDCARD) && (name !== WILDCARD || options.prefix))) {
    problems.push("* is a wildcard only on its own; to match names by prefix, give the prefix and --prefix");
  }
  if (problems.length > 0) throw new UsageError([...new Set(problems)]);
  await withAcls(context, options, (source) => source.create(acls));
  printResult(context, options, acls, aclTable);
}

export async function list(context: CommandContext, user: string | undefined, options: AclOptions) {
  const filters = filtersOf(options, { principal: user && principalOf(user), patternType: "match" });
  const all = await withAcls(context, options, (source) => source.list());
  printResult(context, options, all.filter((acl) => filters.some((filter) => matchesAclFilter(filter, acl))), aclTable);
}

export async function remove(context: CommandContext, user: string, options: AclOptions) {
  const filters = filtersOf(options, { principal: principalOf(user), permission: options.deny ? "Deny" : "Allow" });
  const removed = await withAcls(context, options, async (source) => {
    const isWildcard = ({ principal, name = WILDCARD }: AclFilter) => principal === EVERY_USER || name === WILDCARD;
    if (options.yes || !filters.some(isWildcard)) return await source.remove(filters);
    const doomed = (await source.list()).filter((acl) => filters.some((filter) => matchesAclFilter(filter, acl)));
    if (doomed.length === 0) return [];
    requireConsent(
      context,
      options,
      `Remove ${counted(doomed.length, "ACL")}?`,
      aclTable(doomed).trimEnd().split("\n"),
    );
    // Only what was listed goes, even if ACLs were added meanwhile.
    return await source.remove(doomed);
  });
  if (removed.length === 0) throw new CommandFailure("no ACL matches; see kaas acls list");
  printResult(context, options, removed, (acls) => `removed ${counted(acls.length, "ACL")}\n${aclTable(acls)}`);
}

export async function test(context: CommandContext, user: string, options: AclOptions): Promise<ExitCode> {
  const acts = actsOf(options);
  const subject = { principal: principalOf(user), host: options.host ?? "" };
  if (options.host !== undefined && parseAddress(options.host) === null) {
    throw new UsageError(["--host: expected an IP address"]);
  }
  const [acls, policy] = await withAcls(
    context,
    options,
    async (source) => [await source.list(), await source.policy()] as const,
  );
  const note = (text: string) => context.terminal.err(`note: ${text}\n`);
  if (policy === null) note("the brokers' super.users and allow.everyone.if.no.acl.found are not known here");
  if (policy?.isTrial) note("the brokers are in trial mode, and allow what the ACLs deny");
  if (!options.host && acls.some(({ host }) => host !== WILDCARD)) {
    note("ACLs for specific hosts were ignored; add --host to include them");
  }
  const rules = new AclTable(acls, policy ?? { superUsers: [], allowsWithoutAcl: false });
  const verdicts = acts.map(({ operation, type, name }) => ({
    operation,
    type,
    name,
    ...rules.explain(subject, operation, type, name),
  }));
  printResult(
    context,
    options,
    verdicts,
    () =>
      verdicts.map(({ operation, type, name, isAllowed, rule }) =>
        `${operation} on ${type} ${name} is ${isAllowed ? "allowed" : "denied"}: ${rule}\n`
      ).join(""),
  );
  return verdicts.every(({ isAllowed }) => isAllowed) ? exitCode.ok : exitCode.failure;
}

function withAcls<T>(context: CommandContext, options: AclOptions, run: (source: AclSource) => Promise<T>): Promise<T> {
  return options.data === undefined
    ? withCluster(context, options, (client) => run(servedAcls(client)))
    : withVolumeState(context, options.data, async (state) => run(storedAcls(await AclStore.load(state))));
}

function principalOf(user: string): string {
  return user.startsWith("User:") ? user : `User:${user}`;
}

function resourcesOf(options: AclOptions): Pick<Acl, "type" | "name" | "patternType">[] {
  const patternType = options.prefix ? "prefix" : "literal";
  const named = (["topic", "group", "transactionalId"] as const)
    .flatMap((type) => (options[type] ?? []).map((name) => ({ type, name, patternType } as const)));
  return options.onCluster ? [...named, { type: "cluster", name: CLUSTER, patternType: "literal" }] : named;
}

function operationsOf(options: AclOptions): AclOperation[] {
  const flags = (["read", "write", "describe"] as const).filter((flag) => options[flag]);
  return [...flags, ...options.operation ?? []].map((text) => {
    const operation = parseCodeName(operationCodes, text);
    if (operation !== undefined) return operation;
    throw new UsageError([
      `--operation: ${text} is unknown, expected one of ${Object.keys(operationCodes).join(", ")}`,
    ]);
  });
}

/** Returns each operation on each resource. */
function actsOf(options: AclOptions) {
  const acts = resourcesOf(options).flatMap((resource) =>
    operationsOf(options).map((operation) => ({ ...resource, operation }))
  );
  if (acts.length === 0) throw new UsageError(["name a resource and an operation, such as --topic orders --read"]);
  return acts;
}

/** Like {@link actsOf}, but what is not given matches everything. */
function filtersOf(options: AclOptions, common: AclFilter): AclFilter[] {
  const orAny = (filters: AclFilter[]) => filters.length > 0 ? filters : [{}];
  const operations = orAny(operationsOf(options).map((operation) => ({ operation })));
  const base: AclFilter = { host: options.host, patternType: options.prefix && "prefix" };
  return orAny(resourcesOf(options)).flatMap((resource) =>
    operations.map((one) => ({ ...base, ...resource, ...one, ...common }))
  );
}

export function aclTable(acls: readonly Acl[]): string {
  const rows = acls.map((
    acl,
  ) => [acl.principal, acl.permission, acl.type, acl.patternType, acl.name, acl.operation, acl.host]);
  return table(["PRINCIPAL", "PERMISSION", "RESOURCE", "PATTERN", "NAME", "OPERATION", "HOST"], rows.sort());
}
