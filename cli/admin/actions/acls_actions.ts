/** The actions of `kaas acls`. */

import { accessChecker, aclLines, principalOf, servedAcls, storedAcls } from "../../../lib/admin/operations/acls.ts";
import {
  type AclTarget,
  effectiveAcls,
  planAclCreation,
  planAclRemoval,
} from "../../../lib/admin/operations/changes/acls.ts";
import { type Plan } from "../../../lib/admin/operations/changes/plan.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { parseAddress } from "../../../lib/base/ip_address.ts";
import {
  type Acl,
  type AclFilter,
  type AclOperation,
  CLUSTER,
  matchesAclFilter,
  operationCodes,
  parseCodeName,
  WILDCARD,
} from "../../../lib/security/authorization/acl.ts";
import { AclStore } from "../../../lib/security/authorization/acl_store.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ExitCode, exitCode } from "../../exit.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { linesText, outcomeOf, printOutcome } from "../perform.ts";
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
  await performOnAcls(context, options, planAclCreation, { acls: effectiveAcls(acls) });
}

export async function list(context: CommandContext, user: string | undefined, options: AclOptions) {
  const filters = filtersOf(options, { principal: user && principalOf(user), patternType: "match" });
  const all = await withAcls(context, options, ({ source }) => source.list());
  printResult(
    context,
    options,
    all.filter((acl) => filters.some((filter) => matchesAclFilter(filter, acl))),
    (acls) => linesText(aclLines(acls)),
  );
}

export async function remove(context: CommandContext, user: string, options: AclOptions) {
  const filters = filtersOf(options, { principal: principalOf(user), permission: options.deny ? "Deny" : "Allow" });
  await performOnAcls(context, options, planAclRemoval, { filters });
}

export async function test(context: CommandContext, user: string, options: AclOptions): Promise<ExitCode> {
  const acts = actsOf(options);
  const subject = { principal: principalOf(user), host: options.host ?? "" };
  if (options.host !== undefined && parseAddress(options.host) === null) {
    throw new UsageError(["--host: expected an IP address"]);
  }
  const { rules, notes } = await withAcls(context, options, ({ source }) => accessChecker(source));
  const note = (text: string) => context.terminal.err(`note: ${text}\n`);
  notes.forEach(note);
  if (!options.host && rules.acls.some(({ host }) => host !== WILDCARD)) {
    note("ACLs for specific hosts were ignored; add --host to include them");
  }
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

function withAcls<T>(context: CommandContext, options: AclOptions, run: (target: AclTarget) => Promise<T>): Promise<T> {
  return options.data === undefined
    ? withCluster(
      context,
      options,
      (client) => run({ source: servedAcls(client), client }),
    )
    : withVolumeState(
      context,
      options.data,
      async (state) => run({ source: storedAcls(await AclStore.load(state)), client: null }),
    );
}

async function performOnAcls<Params>(
  context: CommandContext,
  options: AclOptions,
  plan: (target: AclTarget, params: Params) => Promise<Plan>,
  params: NoInfer<Params>,
): Promise<void> {
  const run = (target: AclTarget) => outcomeOf(context, options, target.client, (one) => plan(target, one), params);
  printOutcome(context, options, await withAcls(context, options, run));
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
