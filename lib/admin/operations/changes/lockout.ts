/** Keeps a person from a change of users or ACLs that they could not undo. On a volume, anything may be changed. */

import { CommandFailure } from "../../../base/command_errors.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import type { Acl } from "../../../security/authorization/acl.ts";
import { aclToWire } from "../../../security/authorization/acl_wire.ts";
import { call, isKaas } from "../call.ts";
import type { Loss } from "./plan.ts";

interface AccessChange {
  readonly added?: readonly Acl[];
  readonly removed?: readonly Acl[];
  readonly deletedUser?: string;
}

/**
 * Asks a broker, since only that knows who the caller is, from which address, and who the super users are.
 * @param client null on a volume
 * @returns the loss if only another user could undo the change
 * @throws {CommandFailure} if nobody could
 */
export async function lockoutOf(client: ClusterClient | null, change: AccessChange): Promise<Loss | null> {
  // Apache Kafka cannot tell.
  if (client === null || !await isKaas(client)) return null;
  const onCluster = (acls: readonly Acl[] = []) => acls.filter(({ type }) => type === "cluster").map(aclToWire);
  const { added, removed, deletedUser } = change;
  const input = { deletedUser, added: onCluster(added), removed: onCluster(removed) };
  const subject = deletedUser ? "users" : "ACLs";
  const { callerMayUndo, otherAdministrator } = await call(client, "TryAccessChange", input, { subject });
  if (callerMayUndo) return null;
  if (otherAdministrator !== null) {
    const effects = [`You could not undo this. ${otherAdministrator} could.`];
    return { question: "Give up the administration of this cluster?", effects };
  }
  throw new CommandFailure(
    "this would lock you out, and perhaps the last administrator; have another user with Alter and Describe on the " +
      "cluster make the change, or make it on the volume with --data",
  );
}
