/** Implements `kaas admin users`. */

import { servedUsers, storedUsers, storePassword, type Users } from "../../../lib/admin/operations/users.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, say, table, withCluster } from "../connected.ts";
import { askPassword, readPassword } from "../login.ts";
import { withVolumeState } from "../volume_state.ts";

interface UserOptions extends ConnectedOptions {
  readonly data?: string;
  readonly passwordFile?: string;
}

export function list(context: CommandContext, options: UserOptions): Promise<void> {
  return withUsers(context, options, ({ mechanisms }) => {
    const rows = [...mechanisms.keys()].sort().map((user) => ({ user, mechanisms: mechanisms.get(user)! }));
    say(
      context,
      options,
      rows,
      () => table(["USER", "MECHANISMS"], rows.map((row) => [row.user, row.mechanisms.join()])),
    );
  });
}

export function setPassword(
  context: CommandContext,
  options: UserOptions,
  user: string,
  isNew: boolean,
): Promise<void> {
  if (user === "" || user.startsWith("User:")) throw new UsageError(["NAME: expected a name without User:"]);
  return withUsers(context, options, async (users) => {
    if (users.mechanisms.has(user) === isNew) {
      throw new CommandFailure(
        isNew ? `user ${user} exists; set-password changes the password` : `there is no user ${user}`,
      );
    }
    const password = await newPassword(user, options);
    await storePassword(users, user, password);
    say(context, options, { user }, () => `${isNew ? "Created user" : "Changed the password of"} ${user}.\n`);
  });
}

export function remove(context: CommandContext, options: UserOptions, user: string): Promise<void> {
  return withUsers(context, options, async (users) => {
    const mechanisms = users.mechanisms.get(user);
    if (mechanisms === undefined) throw new CommandFailure(`there is no user ${user}`);
    for (const mechanism of mechanisms) await users.alter(user, mechanism, null);
    say(context, options, { user }, () => `Deleted user ${user}.\n`);
  });
}

async function newPassword(user: string, { passwordFile }: UserOptions): Promise<string> {
  if (passwordFile !== undefined) return await readPassword(passwordFile);
  const password = await askPassword(`New password of ${user}`, "--password-file");
  if (password !== await askPassword("Again", "--password-file")) throw new CommandFailure("the passwords differ");
  return password;
}

function withUsers(
  context: CommandContext,
  options: UserOptions,
  run: (users: Users) => void | Promise<void>,
): Promise<void> {
  return options.data === undefined
    ? withCluster(context, options, async (client) => run(await servedUsers(client)))
    : withVolumeState(context, options.data, async (state) => run(await storedUsers(state)));
}
