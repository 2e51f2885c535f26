/** TryAccessChange: applies the authorizer's rules to the ACLs and users as they would be after a change. */

import { tryAccessChangeRequest, tryAccessChangeResponse } from "../../../protocol/messages/try_access_change.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { type Acl, aclKey, CLUSTER, operationBits } from "../../../security/authorization/acl.ts";
import { AclTable } from "../../../security/authorization/acl_table.ts";
import { aclFromWire } from "../../../security/authorization/acl_wire.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof tryAccessChangeRequest>;

/** Commands and the console list ACLs and users before they change them. */
const TO_UNDO = operationBits("Alter", "Describe");

export function tryAccessChangeHandler(
  { authorizer, authentication }: Pick<Broker, "authorizer" | "authentication">,
): CheckingHandler<Request, InputOf<typeof tryAccessChangeResponse>> {
  return {
    request: tryAccessChangeRequest,
    response: tryAccessChangeResponse,
    isListedFor: isKaasTool,
    handle({ added, removed, deletedUser }, { principal, clientHost: host }) {
      const gone = new Set(aclsOf(removed).map(aclKey));
      const kept = authorizer.table.acls.filter((acl) => acl.type === "cluster" && !gone.has(aclKey(acl)));
      const after = new AclTable([...kept, ...aclsOf(added)], authorizer.policy);
      const mayUndo = (id: string) =>
        (deletedUser === null || id !== `User:${deletedUser}`) &&
        (authorizer.mode === "off" ||
          (after.operations({ principal: id, host }, "cluster", CLUSTER) & TO_UNDO) === TO_UNDO);
      if (principal.isBroker || mayUndo(principal.id)) return { callerMayUndo: true };
      return {
        callerMayUndo: false,
        otherAdministrator: authentication.users.names().find((name) => mayUndo(`User:${name}`)) ?? null,
      };
    },
  };
}

function aclsOf(entries: Request["added"]): Acl[] {
  return entries.flatMap((entry) => aclFromWire(entry) ?? []);
}
