/** Creates and deletes users, and changes their passwords. */

import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { storePassword, type Users } from "../users.ts";
import { type Caller, refuseLockout } from "./lockout.ts";
import { nameProblem } from "./names.ts";
import type { Plan } from "./plan.ts";

export interface PasswordChange {
  readonly user: string;
  readonly isNew: boolean;
  /** Called when the plan runs, so that a command can ask for it after the checks. */
  password(): string;
}

export async function planPassword(users: Users, params: PasswordChange): Promise<Plan> {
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
  return {
    effects: isNew ? [] : ["The former password stops working. Open connections and delegation tokens go on."],
    async run() {
      await storePassword(users, user, params.password());
      return { result: { user }, lines: [`${isNew ? "Created user" : "Changed the password of"} ${user}.`] };
    },
  };
}

export interface UserDeletion {
  readonly user: string;
}

/** @param caller null on a volume */
export async function planUserDeletion(
  users: Users,
  caller: Caller | null,
  { user }: UserDeletion,
): Promise<Plan> {
  const mechanisms = users.mechanisms.get(user);
  if (mechanisms === undefined) throw new CommandFailure(`there is no user ${user}`);
  if (caller?.user === user) await refuseLockout(caller, { deletedUser: user });
  return {
    effects: ["The user's connections and delegation tokens end. Their ACLs stay."],
    async run() {
      for (const mechanism of mechanisms) await users.alter(user, mechanism, null);
      return { result: { user }, lines: [`Deleted user ${user}.`] };
    },
  };
}
