/** Keeps a person from a change of users or ACLs that they could not undo. On a volume, anything may be changed. */

import { CommandFailure } from "../../../base/command_errors.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { tryAccessChangeRequest, tryAccessChangeResponse } from "../../../protocol/messages/try_access_change.ts";
import type { Acl } from "../../../security/authorization/acl.ts";
import { aclToWire } from "../../../security/authorization/acl_wire.ts";
import { requireSuccess } from "../jobs.ts";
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
  if (client === null) return null;
  const [nodeId] = await client.nodeIds();
  // Apache Kafka cannot tell.
  if (!await client.serves(nodeId, tryAccessChangeRequest)) return null;
  const onCluster = (acls: readonly Acl[] = []) => acls.filter(({ type }) => type === "cluster").map(aclToWire);
  const request = { ...change, added: onCluster(change.added), removed: onCluster(change.removed) };
  const reply = await client.node(nodeId, tryAccessChangeRequest, tryAccessChangeResponse, request);
  const { callerMayUndo, otherAdministrator } = requireSuccess(change.deletedUser ? "users" : "ACLs", reply, "Alter");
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
