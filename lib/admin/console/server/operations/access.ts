/** Users, ACLs and quotas. */

import * as z from "zod";
import { ErrorCode } from "../../../../base/errors.ts";
import { BrokerRefusal } from "../../../../network/client/broker_refusal.ts";
import {
  matchesAclFilter,
  operationCodes,
  patternCodes,
  permissionCodes,
  resourceCodes,
} from "../../../../security/authorization/acl.ts";
import { AclTable } from "../../../../security/authorization/acl_table.ts";
import { servedAcls } from "../../../operations/acls.ts";
import { alterQuotas, describeQuotas } from "../../../operations/configs.ts";
import { servedUsers, storePassword } from "../../../operations/users.ts";
import { byName, change, list, query, text } from "./operation.ts";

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
const holder = text.nullish();
const acl = { ...question, patternType: nameIn(patternCodes), permission: nameIn(permissionCodes) };

export const access = {
  users: query(
    {},
    async (_, client) =>
      Array.from((await servedUsers(client)).mechanisms, ([name, all]) => ({ name, mechanisms: [...all] })).sort(
        byName,
      ),
  ),
  setPassword: change(
    { user: text, password: text },
    async ({ user, password }, client) => await storePassword(await servedUsers(client), user, password),
  ),
  deleteUser: change({ user: text }, async ({ user }, client) => {
    const users = await servedUsers(client);
    for (const mechanism of users.mechanisms.get(user) ?? []) await users.alter(user, mechanism, null);
  }),
  quotas: query({}, (_, client) => describeQuotas(client)),
  alterQuota: change(
    { holder: z.object({ "user": holder, "client-id": holder, "ip": holder }), quota: text, value: text.nullable() },
    ({ holder, quota, value }, client) => alterQuotas(client, holder, new Map([[quota, value]])),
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
  createAcls: change({ acls: list(z.object(acl)) }, ({ acls }, client) => servedAcls(client).create(acls)),
  deleteAcl: change(acl, (one, client) => servedAcls(client).remove([one])),
  checkAccess: query(question, async ({ operation, type, name, ...subject }, client) => {
    const acls = await servedAcls(client).list();
    const policy = await servedAcls(client).policy();
    const table = new AclTable(acls, policy ?? { superUsers: [], allowsWithoutAcl: false });
    const { isAllowed, rule } = table.explain(subject, operation, type, name);
    const note = policy === null
      ? " (by the ACLs alone: you may not see the brokers' settings, such as super.users)"
      : policy.isTrial
      ? " (in trial mode, the brokers allow what the ACLs deny)"
      : "";
    return { isAllowed, reason: rule + note };
  }),
};
