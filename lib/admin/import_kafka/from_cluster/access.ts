/** Copies the source's ACLs and quotas. Both are only added: what the cluster has stays as it is. */

import { ErrorCode, isRefusal, KafkaError } from "../../../base/errors.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { describeAclsRequest } from "../../../protocol/messages/acls.ts";
import { describeClientQuotasRequest } from "../../../protocol/messages/describe_client_quotas.ts";
import { describeUserScramCredentialsRequest } from "../../../protocol/messages/describe_user_scram_credentials.ts";
import type { Message } from "../../../protocol/schema.ts";
import { type Acl, aclKey, matchesAclFilter } from "../../../security/authorization/acl.ts";
import { AclStore } from "../../../security/authorization/acl_store.ts";
import { QuotaStore } from "../../../security/quotas/quota_store.ts";
import { entityOf, isQuotaKind } from "../../../security/quotas/quota_table.ts";
import type { StateOptions } from "../../../volume/state/state_file.ts";
import { servedAcls, storedAcls } from "../../operations/acls.ts";
import { describeQuotas } from "../../operations/configs.ts";
import { servedUsers } from "../../operations/users.ts";
import type { Source } from "./source.ts";

type Quota = Awaited<ReturnType<typeof describeQuotas>>[number];

/** Which of the two to copy. */
export interface AccessChoice {
  readonly copiesAcls: boolean;
  readonly copiesQuotas: boolean;
}

export interface SourceAccess {
  readonly acls: readonly Acl[];
  readonly quotas: readonly Quota[];
  /** Their passwords cannot be read. */
  readonly scramUsers: readonly string[];
  /** What this user may not read. */
  readonly problems: readonly string[];
}

/**
 * Reads the ACLs and quotas. If only some topics are selected, ACLs for other topics are left out.
 * @param topics the topics to publish. Without any, nothing is copied, so that a later check restores no revoked ACL
 * @throws {KafkaError} @throws {CommandFailure}
 */
export async function readAccess(
  { client, selection }: Source,
  topics: readonly string[],
  { copiesAcls, copiesQuotas }: AccessChoice,
): Promise<SourceAccess> {
  const [acls, quotas, users] = await Promise.all([
    copiesAcls && topics.length > 0 ? unlessDenied(client, describeAclsRequest, () => servedAcls(client).list()) : [],
    copiesQuotas && topics.length > 0
      ? unlessDenied(client, describeClientQuotasRequest, () => describeQuotas(client))
      : [],
    unlessDenied(client, describeUserScramCredentialsRequest, async () => [
      ...(await servedUsers(client)).mechanisms.keys(),
    ]),
  ]);
  const isWhole = selection.topics === null && selection.excluded.length === 0;
  const isNeeded = (acl: Acl) =>
    isWhole || acl.type !== "topic" || topics.some((name) => matchesAclFilter({ name, patternType: "match" }, acl));
  const denied = (what: string, right: string, flag: string) =>
    `reading the source's ${what} needs the right ${right} on its cluster; ${flag} does without them`;
  return {
    acls: acls?.filter(isNeeded) ?? [],
    quotas: quotas ?? [],
    scramUsers: users ?? [],
    problems: [
      ...acls === null ? [denied("ACLs", "Describe", "--no-acls")] : [],
      ...quotas === null ? [denied("quotas", "DescribeConfigs", "--no-quotas")] : [],
    ],
  };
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

/**
 * Durably adds the quotas that the cluster lacks. Returns how many, and a sentence for each that differs from the source's.
 * @throws {KafkaError} @throws {DiskError}
 */
export async function addQuotas(state: StateOptions, quotas: readonly Quota[]) {
  let outcome = { added: 0, notes: [] as string[] };
  if (quotas.length === 0) return outcome;
  const refusal = await (await QuotaStore.load(state)).alter((present) => {
    outcome = { added: 0, notes: [] };
    let table = present;
    for (const { holder, quota: key, value } of quotas) {
      const parts = Object.entries(holder).map(([entityType, entityName]) => ({ entityType, entityName }));
      const holderText = parts.map(({ entityType, entityName }) => `${entityType} ${entityName ?? "*"}`).join(", ");
      const skip = (why: string) => outcome.notes.push(`Not imported: the quota ${key} of ${holderText}: ${why}.`);
      const entity = entityOf(parts);
      const own = !isRefusal(entity) && isQuotaKind(key) ? table.valuesOf(entity).get(key) : undefined;
      if (own !== undefined) {
        if (own !== value) skip(`kaas already has ${own}, and the source has ${value}`);
        continue;
      }
      const altered = isRefusal(entity) ? entity : table.altered(entity, [{ key, value, remove: false }]);
      if (isRefusal(altered)) skip(altered.message);
      else {
        table = altered;
        outcome.added = outcome.added + 1;
      }
    }
    return table;
  });
  if (refusal !== null) throw new KafkaError(refusal.errorCode, refusal.message);
  return outcome;
}

/** Resolves to null if this user is not authorized, and to an empty list if the source lacks the feature. */
async function unlessDenied<T>(
  client: ClusterClient,
  request: Message<unknown, unknown>,
  read: () => Promise<readonly T[]>,
): Promise<readonly T[] | null> {
  if (!await client.serves((await client.nodeIds())[0], request)) return [];
  return await read().catch((error) => {
    const code = error instanceof BrokerRefusal ? error.code : null;
    if (code === ErrorCode.CLUSTER_AUTHORIZATION_FAILED) return null;
    if (code === ErrorCode.SECURITY_DISABLED) return [];
    throw error;
  });
}
