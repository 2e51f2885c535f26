/**
 * The rule for ACLs and quotas: an import grants nothing that the source does not, and clients of other topics notice
 * nothing. Both are only added, and whatever would reach beyond the imported topics is left to the operator.
 */

import { shellWord } from "../../../base/advice.ts";
import { isRefusal, KafkaError } from "../../../base/errors.ts";
import { ANONYMOUS_PRINCIPAL } from "../../../base/principal.ts";
import { type Acl, aclKey, aclText, EVERY_USER, WILDCARD } from "../../../security/authorization/acl.ts";
import { AclStore } from "../../../security/authorization/acl_store.ts";
import { AclTable } from "../../../security/authorization/acl_table.ts";
import { QuotaStore } from "../../../security/quotas/quota_store.ts";
import { entityOf, isQuotaKind, type QuotaTable } from "../../../security/quotas/quota_table.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { storedAcls } from "../../operations/acls.ts";
import { storedUsers } from "../../operations/users.ts";
import {
  aclCommand,
  contains,
  lackingIn,
  literals,
  namesOneResource,
  narrowed,
  type Pattern,
  scopedAcls,
} from "./acl_scope.ts";
import { groupsIn, type Watch } from "./activity.ts";
import { type Finding, findings } from "./findings.ts";
import type { Quota } from "./source_access.ts";
import type { Sides, TargetBroker } from "./target.ts";

const ALLOW_WITHOUT_ACL = "allow.everyone.if.no.acl.found";

export interface AccessComparison {
  /** What a cut-over adds. Without a topic to publish, that is nothing, so a later run restores no revoked ACL. */
  readonly acls: readonly Acl[];
  readonly quotas: readonly Quota[];
  readonly findings: readonly Finding[];
}

export async function compareAccess(sides: Sides): Promise<AccessComparison> {
  const { options, plan, target } = sides;
  const [aclStore, quotaStore, users] = await Promise.all([
    AclStore.load(options),
    QuotaStore.load(options),
    storedUsers(options),
  ]);
  const replacesSource = options.source.selection.topics === null && target.topics.length === 0;
  const wanted = options.isSample ? [] : plan.access.acls ?? [];
  const acls = replacesSource ? wanted : aclsForPendingTopics(sides, { wanted, stored: aclStore.acls });
  const quotas = withQuotas(quotaStore.table, replacesSource ? plan.access.quotas : []);
  const resulting = [...aclStore.acls, ...acls];
  const added = lackingIn(aclStore.acls, acls);
  const commands = [
    ...withheldAcls(sides, lackingIn(resulting, wanted)).map(aclCommand),
    ...plan.access.quotas.filter((one) => valueIn(quotas.table, one) !== one.value).map(quotaCommand),
  ];
  const lackingUsers = plan.access.scramUsers.filter((name) => !users.mechanisms.has(name));
  const withheld = "Not imported: ACLs and quotas that could affect other clients of kaas. Add those that you want:";
  const notes = [
    ...commands.length > 0 ? [[withheld, ...commands].join("\n  ")] : [],
    ...lackingUsers.length > 0
      ? [`Not imported: the passwords of ${lackingUsers.join(", ")}. Set them with "kaas users".`]
      : [],
  ];
  const found = [...openAccess(sides), ...changedAccess(sides, { resulting, added }), ...findings("note", notes)];
  return { acls, quotas: quotas.added, findings: found };
}

function aclsForPendingTopics(sides: Sides, { wanted, stored }: Record<"wanted" | "stored", readonly Acl[]>): Acl[] {
  const { options, plan, target } = sides;
  if (plan.topics.length === 0) return [];
  const scoped = scopedAcls(wanted, {
    imported: pendingResources(sides),
    present: [...literals("topic", target.topics), ...literals("group", target.groups)],
    namesTopics: options.source.selection.topics !== null,
  });
  // A narrowed copy of an ACL that kaas already has would stay in force after the operator has removed that ACL.
  const needed = new Set([...wanted, ...lackingIn(stored, scoped)].map(aclKey));
  return scoped.filter((acl) => needed.has(aclKey(acl)));
}

/** Returns the topics that have yet to be published, and their groups. */
function pendingResources({ plan, watch }: Sides): Pattern[] {
  return withGroups(watch, plan.topics.map(({ topic }) => topic));
}

/** Returns the topics, and the groups that read them at the source. */
function withGroups(watch: Watch, topics: readonly string[]): Pattern[] {
  return [...literals("topic", topics), ...literals("group", groupsIn(watch.after, topics))];
}

/** Returns the `lacking` ACLs that the applications may need. Denials come first, so that no command opens a gap. */
function withheldAcls({ watch }: Sides, lacking: readonly Acl[]): Acl[] {
  const topics = literals("topic", watch.after.topics.map(({ name }) => name));
  const { Allow = [], Deny = [] } = Object.groupBy(lacking, (acl) => acl.permission);
  const isRelevant = (acl: Acl) => acl.type !== "topic" || topics.some((topic) => contains(acl, topic));
  const allowing = Allow.filter(isRelevant);
  return [...Deny.filter((acl) => isRelevant(acl) || allowing.some((one) => contains(one, acl))), ...allowing];
}

/** Finds that kaas would serve the topics of a secured source to anybody. */
function openAccess({ options, plan, target: { running } }: Sides): Finding[] {
  if (!plan.access.isSecured) return [];
  const open = running?.brokers.find(({ enforcesAcls }) => !enforcesAcls);
  const unenforced = open && `kaas enforces no ACLs on broker ${open.nodeId}`;
  if (options.mayServeOpenly) {
    const effect = unenforced ? `${unenforced}, so every client can read the topics` : "Protect the topics yourself";
    return [{ kind: "note", text: `The source is secured, and its ACLs are left out. ${effect}.` }];
  }
  if (running === null) return [{ kind: "note", text: "The source is secured, so kaas must start with --secure." }];
  const advice = "restart kaas with --secure, or give --no-acls to let every client read the topics";
  return unenforced ? [{ kind: "obstacle", text: `the source is secured, and ${unenforced}; ${advice}` }] : [];
}

/** Compares who may use the topics of a secured source, and their groups, once kaas has the `resulting` ACLs. */
function changedAccess(sides: Sides, { resulting, added }: Record<"resulting" | "added", readonly Acl[]>): Finding[] {
  const { options, plan: { access }, watch } = sides;
  if (!access.isSecured) return [];
  const selected = withGroups(watch, watch.after.topics.map(({ name }) => name));
  const differences = access.acls === null ? inheritedAccess(sides, resulting) : [
    ...gainedAccess({ selected, resulting, ofSource: access.acls }),
    ...lostAccess(sides, { resulting, ofSource: access.acls }),
  ];
  const found = [
    ...accessWithoutAcls(sides, selected, resulting),
    ...differences,
    ...anonymousAccess(sides, { selected, resulting, added }),
  ];
  if (!options.mayServeOpenly) return found;
  // The operator has chosen to protect the topics, and for that must learn who can reach them.
  return findings("warning", found.filter(({ kind }) => kind !== "note").map(({ text }) => text));
}

/**
 * Says who may use the topics and groups of a secured source that have no ACL in kaas. Who may use them at the source is
 * unknown, since Kafka hides its authorizer's settings.
 */
function accessWithoutAcls(sides: Sides, selected: readonly Pattern[], resulting: readonly Acl[]): Finding[] {
  const { target } = sides;
  const lacksAcl = (resource: Pattern) => !resulting.some((acl) => contains(acl, resource));
  if (target.running?.brokers.some(({ policy }) => policy.allowsWithoutAcl)) {
    const effect = `has no ACL, so ${ALLOW_WITHOUT_ACL} opens it to every user of kaas`;
    return findings("risk", selected.filter(lacksAcl).map(({ type, name }) => `the ${type} ${name} ${effect}`));
  }
  const names = pendingResources(sides).filter(lacksAcl).map(({ type, name }) => `${type} ${name}`);
  if (names.length === 0) return [];
  const condition = target.running === null ? `unless kaas starts with ${ALLOW_WITHOUT_ACL}` : "once secured";
  return [{ kind: "note", text: `Without ACLs, and so only for super users ${condition}: ${names.join(", ")}.` }];
}

/**
 * Finds the wildcard and prefixed ACLs of kaas that will extend to the pending topics and their groups, for a source whose
 * ACLs are unknown. An ACL that names a topic or group is how the operator gives the applications their rights.
 */
function inheritedAccess(sides: Sides, resulting: readonly Acl[]): Finding[] {
  const pending = pendingResources(sides);
  const wide = resulting.filter((acl) => acl.permission === "Allow" && !namesOneResource(acl));
  const text = "a wildcard or prefixed ACL of kaas grants what the source is not known to";
  return findings("warning", narrowed(wide, pending).map((acl) => `${text}: ${aclText(acl)}`));
}

/**
 * Finds what needs a login at the source, but not at every listener of the running kaas: on the selected topics and their
 * groups, and wherever the `added` ACLs reach.
 */
function anonymousAccess(
  { options, target: { running } }: Sides,
  { selected, resulting, added }: { selected: readonly Pattern[]; resulting: readonly Acl[]; added: readonly Acl[] },
): Finding[] {
  const open = running?.brokers.filter(({ openListener }) => openListener !== null) ?? [];
  if (!options.hasLogin || open.length === 0) return [];
  const principal = ANONYMOUS_PRINCIPAL.id;
  const reachOf = ({ nodeId, openListener }: TargetBroker) =>
    `clients without a login may reach the listener ${openListener} of kaas's broker ${nodeId}`;
  const trusting = open.find(({ policy }) => policy.superUsers.includes(principal));
  if (trusting !== undefined) return findings("risk", [`${reachOf(trusting)}, where ${principal} is a super user`]);
  const table = tableOf(resulting);
  const isForAll = (acl: Acl) => acl.permission === "Allow" && acl.principal === EVERY_USER;
  const gained = [...narrowed(resulting.filter(isForAll), selected), ...added.filter(isForAll)]
    .filter((acl) => allowedOperations(table, { ...acl, principal }) !== 0);
  const text = `${reachOf(open[0])}, and no ACL denies ${principal}`;
  return findings("risk", Array.from(new Set(gained.map(aclText)), (acl) => `${text}: ${acl}`));
}

/** Finds what the `resulting` ACLs of kaas allow on the selected topics and their groups, and the source does not. */
function gainedAccess(
  { selected, resulting, ofSource }: {
    selected: readonly Pattern[];
    resulting: readonly Acl[];
    ofSource: readonly Acl[];
  },
): Finding[] {
  const [theirs, own] = [ofSource, resulting].map(tableOf);
  const extra = lackingIn(ofSource, resulting).filter((acl) => acl.permission === "Allow");
  const gained = narrowed(extra, selected)
    .filter((acl) => (allowedOperations(own, acl) & ~allowedOperations(theirs, acl)) !== 0);
  const undenied = lackingIn(resulting, narrowed(ofSource.filter(({ permission }) => permission === "Deny"), selected));
  return [
    ...findings("warning", gained.map((acl) => `an ACL of kaas grants what the source does not: ${aclText(acl)}`)),
    ...findings("risk", undenied.map((acl) => `kaas lacks a denial of the source: ${aclText(acl)}`)),
  ];
}

/** Finds the denials of kaas that keep users of the source from the pending topics and their groups. */
function lostAccess(
  sides: Sides,
  { resulting, ofSource }: Record<"resulting" | "ofSource", readonly Acl[]>,
): Finding[] {
  // A denial of `User:ANONYMOUS` is how the operator closes a listener without a login.
  const extra = lackingIn(ofSource, resulting)
    .filter(({ permission, principal }) => permission === "Deny" && principal !== ANONYMOUS_PRINCIPAL.id);
  const locksOut = (denial: Acl) => {
    const matching = ofSource.filter((acl) => contains(acl, denial));
    const before = tableOf(matching);
    const after = tableOf([...matching, denial]);
    const subjects = [denial, ...matching].map(({ principal, host }) => ({ ...denial, principal, host }));
    return subjects.some((one) => allowedOperations(before, one) !== allowedOperations(after, one));
  };
  const denials = narrowed(extra, pendingResources(sides)).filter(locksOut);
  return findings("risk", denials.map((acl) => `an ACL of kaas denies what the source grants: ${aclText(acl)}`));
}

function tableOf(acls: readonly Acl[]): AclTable {
  return new AclTable(acls, { superUsers: [], allowsWithoutAcl: false });
}

/** Returns a bit for each operation that `table` allows an ACL's principal, from the ACL's host and on its resource. */
function allowedOperations(table: AclTable, { principal, host, type, name }: Acl): number {
  return table.operations({ principal, host: host.split("/")[0] }, type, name);
}

/** Durably adds the ACLs that the cluster lacks, and returns how many. @throws {KafkaError} @throws {DiskError} */
export async function addAcls(state: StateOptions, acls: readonly Acl[]): Promise<number> {
  if (acls.length === 0) return 0;
  const store = await AclStore.load(state);
  const present = new Set(store.acls.map(aclKey));
  const missing = acls.filter((acl) => !present.has(aclKey(acl)));
  if (missing.length > 0) await storedAcls(store).create(missing);
  return missing.length;
}

/** Durably adds the quotas that the cluster lacks. @throws {KafkaError} @throws {DiskError} */
export async function addQuotas(state: StateOptions, quotas: readonly Quota[]): Promise<void> {
  if (quotas.length === 0) return;
  const refusal = await (await QuotaStore.load(state)).alter((present) => withQuotas(present, quotas).table);
  if (refusal !== null) throw new KafkaError(refusal.errorCode, refusal.message);
}

/** Adds the quotas that kaas accepts, and for which the table has no value. */
function withQuotas(table: QuotaTable, quotas: readonly Quota[]): { table: QuotaTable; added: Quota[] } {
  const added = [];
  for (const one of quotas) {
    const entity = quotaEntityOf(one);
    if (isRefusal(entity) || valueIn(table, one) !== undefined) continue;
    const altered = table.altered(entity, [{ key: one.quota, value: one.value, remove: false }]);
    if (isRefusal(altered)) continue;
    table = altered;
    added.push(one);
  }
  return { table, added };
}

function valueIn(table: QuotaTable, one: Quota): number | undefined {
  const entity = quotaEntityOf(one);
  return !isRefusal(entity) && isQuotaKind(one.quota) ? table.valuesOf(entity).get(one.quota) : undefined;
}

function quotaEntityOf({ holder }: Quota) {
  return entityOf(Object.entries(holder).map(([entityType, entityName]) => ({ entityType, entityName })));
}

function quotaCommand({ holder, quota, value }: Quota): string {
  const flags = Object.entries(holder).flatMap(([type, name]) => [`--${type}`, name ?? WILDCARD]);
  return ["kaas", "quotas", "alter", ...flags, "--set", `${quota}=${value}`].map(shellWord).join(" ");
}
