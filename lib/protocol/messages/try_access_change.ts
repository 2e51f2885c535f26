/** TryAccessChange, an API of kaas: asks who could undo a change of ACLs or users. It changes nothing. */

import { array, bool, int16, int8, message, string, struct } from "../schema.ts";

const head = { apiKey: 906, versions: "0", flexible: "0+" } as const;
const acls = array(struct({
  resourceType: int8(),
  resourceName: string(),
  patternType: int8(),
  principal: string(),
  host: string(),
  operation: int8(),
  permissionType: int8(),
}));

export const tryAccessChangeRequest = message(
  { name: "TryAccessChangeRequest", type: "request", ...head },
  { added: acls, removed: acls, deletedUser: string().nullable().default(null) },
);

export const tryAccessChangeResponse = message(
  { name: "TryAccessChangeResponse", type: "response", ...head },
  {
    errorCode: int16().default(0),
    errorMessage: string().nullable().default(null),
    callerMayUndo: bool(),
    /** If the caller could not: a user with a password who could, from the caller's address. */
    otherAdministrator: string().nullable().default(null),
  },
);
