/** TryAccessChange: applies the authorizer's rules to the ACLs and users as they would be after a change. */

import type { Order } from "../../../operations/table.ts";
import { type Acl, aclKey, CLUSTER, operationBits } from "../../../security/authorization/acl.ts";
import { AclTable } from "../../../security/authorization/acl_table.ts";
import { aclFromWire } from "../../../security/authorization/acl_wire.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Commands and the console list ACLs and users before they change them. */
const TO_UNDO = operationBits("Alter", "Describe");

export function tryAccessChange({ authorizer, authentication }: Broker): Handlers["TryAccessChange"] {
  return ({ added, removed, deletedUser, createdUser }, { context: { principal, clientHost: host } }) => {
    const gone = new Set(aclsOf(removed).map(aclKey));
    const kept = authorizer.table.acls.filter((acl) => acl.type === "cluster" && !gone.has(aclKey(acl)));
    const after = new AclTable([...kept, ...aclsOf(added)], authorizer.policy);
    const mayUndo = (id: string) =>
      (deletedUser === undefined || id !== `User:${deletedUser}`) &&
      (authorizer.mode === "off" ||
        (after.operations({ principal: id, host }, "cluster", CLUSTER) & TO_UNDO) === TO_UNDO);
    const callerMayUndo = principal.isBroker || mayUndo(principal.id);
    const others = callerMayUndo ? [] : authentication.users.names();
    return {
      callerMayUndo,
      otherAdministrator: others.find((name) => mayUndo(`User:${name}`)) ?? null,
      isSuperUser: authorizer.policy.superUsers.includes(`User:${createdUser ?? ""}`),
    };
  };
}

function aclsOf(entries: Order<"TryAccessChange">["added"]): Acl[] {
  return entries.flatMap((entry) => aclFromWire(entry) ?? []);
}
