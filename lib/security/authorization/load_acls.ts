/** Connects a broker's authorizer to the ACLs on the volume. */

import type { StateOptions } from "../../volume/state/state_file.ts";
import { AclStore } from "./acl_store.ts";
import type { Authorizer } from "./authorizer.ts";
import { authorizationWarnings } from "./start_warnings.ts";

/** Puts the ACLs into force. Returns their store, or null if there is no authorizer. @throws {DiskError} */
export async function loadAcls(state: StateOptions, authorizer: Authorizer): Promise<AclStore | null> {
  const store = await AclStore.load(state, (acls) => authorizer.use(acls));
  for (const warning of authorizationWarnings(authorizer)) state.logger.warn(warning);
  return authorizer.mode === "off" ? null : store;
}
