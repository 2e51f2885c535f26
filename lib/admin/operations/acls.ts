/** Reads and changes ACLs, through a broker or on the volume. */

import { tableLines } from "../../base/text_table.ts";
import { BrokerRefusal, requireSuccess } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import {
  createAclsRequest,
  createAclsResponse,
  deleteAclsRequest,
  deleteAclsResponse,
  describeAclsRequest,
  describeAclsResponse,
} from "../../protocol/messages/acls.ts";
import { type Acl, type AclFilter, matchesAclFilter } from "../../security/authorization/acl.ts";
import type { AclStore } from "../../security/authorization/acl_store.ts";
import { type AclPolicy, AclTable, superUsersOf } from "../../security/authorization/acl_table.ts";
import { aclFromWire, aclToWire, filterToWire } from "../../security/authorization/acl_wire.ts";
import { type BrokerSettings, describeBrokerConfigs } from "./configs.ts";

export interface BrokerPolicy extends AclPolicy {
  readonly isTrial: boolean;
}

/** Changes are durable when they resolve. Every method throws {@link BrokerRefusal}. */
export interface AclSource {
  list(): Promise<readonly Acl[]>;
  create(acls: readonly Acl[]): Promise<void>;
  remove(filters: readonly AclFilter[]): Promise<void>;
  /** Returns the brokers' settings, or null if they cannot be read. */
  policy(): Promise<BrokerPolicy | null>;
}

/** The ACLs of a running cluster. */
export function servedAcls(client: ClusterClient): AclSource {
  return {
    async list() {
      const { resources } = requireSuccess(
        "ACLs",
        await client.any(describeAclsRequest, describeAclsResponse, filterToWire({})),
        "Describe",
      );
      return resources.flatMap((resource) =>
        resource.acls.flatMap((acl) => aclFromWire({ ...resource, ...acl }) ?? [])
      );
    },
    async create(acls) {
      const creations = acls.map(aclToWire).map((acl) => ({ ...acl, resourcePatternType: acl.patternType }));
      (await client.any(createAclsRequest, createAclsResponse, { creations })).results.forEach(accepted);
    },
    async remove(filters) {
      const reply = await client.any(deleteAclsRequest, deleteAclsResponse, { filters: filters.map(filterToWire) });
      reply.filterResults.forEach(accepted);
    },
    async policy() {
      try {
        return policyOf(await describeBrokerConfigs(client));
      } catch (error) {
        if (error instanceof BrokerRefusal) return null;
        throw error;
      }
    },
  };
}

/** Returns how a broker with these settings applies the ACLs. */
export function policyOf(settings: BrokerSettings): BrokerPolicy {
  const valueOf = (setting: string) => settings.get(setting)?.value ?? null;
  return {
    superUsers: superUsersOf(valueOf("super.users")),
    allowsWithoutAcl: valueOf("allow.everyone.if.no.acl.found") === "true",
    isTrial: valueOf("authorizer.trial.enable") === "true",
  };
}

/** Takes a name, `User:NAME` or `*`. */
export function principalOf(user: string): string {
  return user.startsWith("User:") ? user : `User:${user}`;
}

export function aclLines(acls: readonly Acl[]): string[] {
  const rows = acls.map((
    acl,
  ) => [acl.principal, acl.permission, acl.type, acl.patternType, acl.name, acl.operation, acl.host]);
  return tableLines(["PRINCIPAL", "PERMISSION", "RESOURCE", "PATTERN", "NAME", "OPERATION", "HOST"], rows.sort());
}

/** Decides as the brokers would. `notes` say why they might not. */
export async function accessChecker(source: AclSource): Promise<{ rules: AclTable; notes: string[] }> {
  const acls = await source.list();
  const policy = await source.policy();
  return {
    rules: new AclTable(acls, policy ?? { superUsers: [], allowsWithoutAcl: false }),
    notes: policy === null
      ? ["the brokers' super.users and allow.everyone.if.no.acl.found are not known here"]
      : policy.isTrial
      ? ["the brokers are in trial mode, and allow what the ACLs deny"]
      : [],
  };
}

/** The ACLs on a volume. */
export function storedAcls(store: AclStore): AclSource {
  const alter = async (change: (present: readonly Acl[]) => Acl[]) => {
    const refusal = await store.alter(change);
    if (refusal !== null) throw new BrokerRefusal("ACLs", refusal.errorCode, refusal.message);
  };
  return {
    list: () => Promise.resolve(store.acls),
    create: (acls) => alter((present) => [...present, ...acls]),
    remove: (filters) =>
      alter((present) => present.filter((acl) => !filters.some((one) => matchesAclFilter(one, acl)))),
    policy: () => Promise.resolve(null),
  };
}

function accepted<T extends { readonly errorCode: number; readonly errorMessage: string | null }>(result: T): T {
  return requireSuccess("ACLs", result, "Alter");
}
