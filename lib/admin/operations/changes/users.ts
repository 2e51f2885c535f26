/** Creates and deletes users, and changes their passwords. */

import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { aclLines, type AclSource, principalOf } from "../acls.ts";
import { storePassword, type Users } from "../users.ts";
import { identityFact } from "./basis.ts";
import { lockoutOf } from "./lockout.ts";
import { nameProblem } from "./names.ts";
import type { Plan } from "./plan.ts";

export interface PasswordChange {
  readonly user: string;
  readonly isNew: boolean;
  /** Called when the plan runs, so that a command can ask for it after the checks. */
  password(): string;
}

export async function planPassword(users: Users, acls: AclSource, params: PasswordChange): Promise<Plan> {
  const { user, isNew } = params;
  const problem = user.startsWith("User:")
    ? "expected a name without User:"
    : user === "*"
    ? "* stands for everybody, and is no user"
    : nameProblem("user", user);
  if (isNew && problem !== null) throw new UsageError([problem]);
  if (await users.has(user) === isNew) {
    throw new CommandFailure(
      isNew
        ? `user ${user} exists; set its password instead (kaas users set-password), or change its ACLs (kaas acls)`
        : `there is no user ${user}`,
    );
  }
  const inherited = !isNew ? [] : [
    ...await users.isSuperUser(user)
      ? [`${user} is in super.users, and may do everything, whatever the ACLs say.`]
      : [],
    ...await inheritedAclLines(acls, user),
  ];
  return {
    subject: `user ${user}`,
    loss: null,
    effects: isNew ? inherited : [
      "The former password stops working, also in the files that have it, such as admin.properties.",
      "Open connections and delegation tokens go on.",
    ],
    basis: () => [identityFact(`user ${user}`, users.mechanisms.get(user))],
    async run() {
      await storePassword(users, user, params.password());
      const lines = [`${isNew ? "Created user" : "Changed the password of"} ${user}.`];
      return { result: { user }, lines, warnings: inherited };
    },
  };
}

/** ACLs belong to a name, so they outlive a deleted user. */
async function inheritedAclLines(source: AclSource, user: string): Promise<string[]> {
  const all = await source.list().catch((error) => {
    if (error instanceof BrokerRefusal && error.code === ErrorCode.SECURITY_DISABLED) return [];
    throw error;
  });
  const own = all.filter(({ principal }) => principal === principalOf(user));
  return own.length === 0 ? [] : [`${user} gets the ACLs that this name has already:`, ...aclLines(own)];
}

export interface UserDeletion {
  readonly user: string;
}

/** @param client null on a volume */
export async function planUserDeletion(
  users: Users,
  client: ClusterClient | null,
  { user }: UserDeletion,
): Promise<Plan> {
  const mechanisms = users.mechanisms.get(user);
  if (mechanisms === undefined) throw new CommandFailure(`there is no user ${user}`);
  return {
    subject: `user ${user}`,
    loss: await lockoutOf(client, { deletedUser: user }),
    effects: ["The user's connections and delegation tokens end. Their ACLs stay."],
    basis: () => [identityFact(`user ${user}`, mechanisms)],
    async run() {
      for (const mechanism of mechanisms) await users.alter(user, mechanism, null);
      return { result: { user }, lines: [`Deleted user ${user}.`] };
    },
  };
}
