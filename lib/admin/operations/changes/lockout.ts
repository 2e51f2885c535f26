/** Refuses a change of users or ACLs after which nobody could change them again. On a volume, anything may be changed. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { type Acl, CLUSTER } from "../../../security/authorization/acl.ts";
import { AclTable } from "../../../security/authorization/acl_table.ts";
import { principalOf, servedAcls } from "../acls.ts";
import { servedUsers } from "../users.ts";

/** A connection to a running cluster. */
export interface Caller {
  readonly client: ClusterClient;
  /** Who has logged in, if that is known. */
  readonly user: string | null;
}

interface AccessChange {
  readonly deletedUser?: string;
  acls?(present: readonly Acl[]): readonly Acl[];
}

/** An administrator has Alter on the cluster. @throws {CommandFailure} */
export async function refuseLockout({ client, user }: Caller, { deletedUser, acls }: AccessChange): Promise<void> {
  const source = servedAcls(client);
  const before = await source.list().catch((error) => {
    if (error instanceof BrokerRefusal && error.code === ErrorCode.SECURITY_DISABLED) return null;
    throw error;
  });
  const known = before === null ? { superUsers: [], allowsWithoutAcl: true } : await source.policy();
  const policy = known ?? { superUsers: [], allowsWithoutAcl: false };
  // A name in a rule may belong to nobody. So if the caller is known, only those count who are sure to be able to log in.
  const principals = user === null
    ? [...policy.superUsers, "User:ANONYMOUS", ...(before ?? []).map(({ principal }) => principal)]
    : [user, ...(await servedUsers(client)).mechanisms.keys()].map(principalOf);
  const hasAdministrator = (all: readonly Acl[], without?: string) => {
    const rules = all.filter(({ type }) => type === "cluster");
    const table = new AclTable(rules, policy);
    const hosts = [
      "",
      ...rules.filter(({ permission }) => permission === "Allow").map(({ host }) => host.split("/")[0]),
    ];
    return principals.some((principal) =>
      principal !== without &&
      hosts.some((host) => table.explain({ principal, host }, "Alter", "cluster", CLUSTER).isAllowed)
    );
  };
  const after = acls?.(before ?? []) ?? before ?? [];
  if (!hasAdministrator(before ?? []) || hasAdministrator(after, deletedUser && principalOf(deletedUser))) return;
  throw new CommandFailure(
    "this would lock out the last administrator; first give another user the permission Alter on the cluster, " +
      "or make the change on the volume with --data",
  );
}
