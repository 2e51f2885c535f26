/** Implements `kaas admin users`. Passwords are hashed here, and never sent. */

import { UserStore } from "../../../lib/security/authentication/user_store.ts";
import { makeDurableFolder } from "../../../lib/volume/disk/durable_folder.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from "../../../lib/protocol/messages/alter_user_scram_credentials.ts";
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from "../../../lib/protocol/messages/describe_user_scram_credentials.ts";
import {
  credentialOf,
  type SaltedPassword,
  saltPassword,
  saslPrep,
  type ScramMechanism,
  scramMechanismNames,
  scramMechanismOf,
  scramMechanisms,
} from "../../../lib/security/sasl/scram.ts";
import type { StateOptions } from "../../../lib/volume/state/state_file.ts";
import { type ClusterClient, Refused } from "../../../lib/network/client/cluster_client.ts";
import type { CommandContext } from "../../command_context.ts";
import { CommandFailure, UsageError } from "../../exit.ts";
import { type ConnectedOptions, say, table, withCluster } from "../connected.ts";
import { askPassword, readPassword } from "../login.ts";
import { withVolumeState } from "../volume_state.ts";

interface UserOptions extends ConnectedOptions {
  readonly data?: string;
  readonly passwordFile?: string;
}

/** The users of a cluster, through its brokers or on its volume. */
interface Users {
  readonly mechanisms: ReadonlyMap<string, readonly ScramMechanism[]>;
  /** Sets a credential durably, or removes it. */
  alter(name: string, mechanism: ScramMechanism, password: SaltedPassword | null): Promise<void>;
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

/** Sets a password for all SCRAM mechanisms. @throws {UsageError | CommandFailure} */
export async function storePassword(users: Users, user: string, password: string): Promise<void> {
  if (password === "") throw new UsageError(["the password is empty"]);
  if (saslPrep(password) !== password) {
    throw new UsageError(["the password has characters that only some clients normalize (SASLprep); choose another"]);
  }
  for (const mechanism of scramMechanismNames) {
    await users.alter(user, mechanism, await saltPassword(mechanism, password));
  }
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

/** The users of a running cluster. @throws {Refused} */
export async function servedUsers(client: ClusterClient): Promise<Users> {
  const { errorCode, results } = await client.any(
    describeUserScramCredentialsRequest,
    describeUserScramCredentialsResponse,
    { users: null },
  );
  if (errorCode !== ErrorCode.NONE) throw new Refused("users", errorCode);
  return {
    mechanisms: new Map(
      results.map(({ user, credentialInfos }) => [
        user,
        credentialInfos.flatMap(({ mechanism }) => scramMechanismOf(mechanism) ?? []),
      ]),
    ),
    async alter(name, mechanism, password) {
      const item = { name, mechanism: scramMechanisms[mechanism].code };
      const { results: [result] } = await client.any(
        alterUserScramCredentialsRequest,
        alterUserScramCredentialsResponse,
        {
          deletions: password ? [] : [item],
          upsertions: password ? [{ ...item, ...password }] : [],
        },
      );
      if (result.errorCode !== ErrorCode.NONE) throw new Refused(`user ${name}`, result.errorCode, result.errorMessage);
    },
  };
}

async function storedUsers(state: StateOptions): Promise<Users> {
  const store = new UserStore(state);
  await store.reload();
  return {
    mechanisms: new Map(
      store.names().map((name) => [name, scramMechanismNames.filter((one) => store.credential(name, one))]),
    ),
    async alter(name, mechanism, password) {
      await makeDurableFolder(state.disk, `${state.dataFolder}/__cluster`);
      const refusal = await store.alter(
        () => [{ name, mechanism, credential: password && credentialOf(mechanism, password) }],
      );
      if (refusal !== null) throw new CommandFailure(refusal.message);
    },
  };
}
