/** Users, ACLs and quotas. */

import * as z from "zod";
import { UsageError } from "../../../../base/command_errors.ts";
import { ErrorCode } from "../../../../base/errors.ts";
import { parseAddress } from "../../../../base/ip_address.ts";
import { BrokerRefusal } from "../../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { list, text } from "../../../../operations/declaration.ts";
import {
  matchesAclFilter,
  operationCodes,
  patternCodes,
  permissionCodes,
  resourceCodes,
} from "../../../../security/authorization/acl.ts";
import { accessChecker, servedAcls } from "../../../operations/acls.ts";
import { type AclTarget, planAclCreation, planAclRemoval } from "../../../operations/changes/acls.ts";
import { planQuotas } from "../../../operations/changes/settings.ts";
import { planPassword, planUserDeletion } from "../../../operations/changes/users.ts";
import { describeQuotas } from "../../../operations/configs.ts";
import { servedUsers } from "../../../operations/users.ts";
import { byName, change, query } from "./operation.ts";

function nameIn<Name extends string>(codes: Record<Name, number>) {
  return z.literal(Object.keys(codes) as Name[]);
}

const question = {
  principal: text,
  host: text,
  operation: nameIn(operationCodes),
  type: nameIn(resourceCodes),
  name: text,
};
const holder = text.optional();
const acl = { ...question, patternType: nameIn(patternCodes), permission: nameIn(permissionCodes) };

function aclsOf(client: ClusterClient): AclTarget {
  return { source: servedAcls(client), client };
}

export const access = {
  users: query(
    {},
    async (_, client) =>
      Array.from((await servedUsers(client)).mechanisms, ([name, all]) => ({ name, mechanisms: [...all] })).sort(
        byName,
      ),
  ),
  setPassword: change(
    { user: text, password: text, isNew: z.boolean() },
    async ({ password, ...params }, client) =>
      planPassword(await servedUsers(client), servedAcls(client), { ...params, password: () => password }),
  ),
  deleteUser: change(
    { user: text },
    async (params, client) => planUserDeletion(await servedUsers(client), client, params),
  ),
  quotas: query({}, (_, client) => describeQuotas(client)),
  alterQuota: change(
    { holder: z.object({ "user": holder, "client-id": holder, "ip": holder }), quota: text, value: text.nullable() },
    ({ holder, quota, value }, client) => planQuotas(client, { holder, changes: { [quota]: value } }),
  ),
  acls: query({ topic: text.optional() }, async ({ topic }, client) => {
    try {
      return (await servedAcls(client).list()).filter((one) =>
        topic === undefined || matchesAclFilter({ type: "topic", name: topic, patternType: "match" }, one)
      ).sort((a, b) => a.principal.localeCompare(b.principal));
    } catch (error) {
      if (error instanceof BrokerRefusal && error.code === ErrorCode.SECURITY_DISABLED) return null;
      throw error;
    }
  }),
  createAcls: change(
    { acls: list(z.object(acl)) },
    (params, client) => planAclCreation(aclsOf(client), params),
  ),
  deleteAcl: change(acl, (one, client) => planAclRemoval(aclsOf(client), { filters: [one] })),
  checkAccess: query(question, async ({ operation, type, name, ...subject }, client) => {
    if (parseAddress(subject.host) === null) throw new UsageError([`${subject.host} is not an IP address`]);
    const { rules, notes } = await accessChecker(servedAcls(client));
    const { isAllowed, rule } = rules.explain(subject, operation, type, name);
    return { isAllowed, reason: [rule, ...notes.map((note) => `(${note})`)].join(" ") };
  }),
};
