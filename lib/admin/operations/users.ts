/** Lists and changes SCRAM users. Passwords are hashed here, and never sent. */

import { CommandFailure, UsageError } from "../../base/command_errors.ts";
import { ErrorCode } from "../../base/errors.ts";
import { isUsualPlaceholder } from "../../config/config_providers.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from "../../protocol/messages/alter_user_scram_credentials.ts";
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from "../../protocol/messages/describe_user_scram_credentials.ts";
import { UserStore } from "../../security/authentication/user_store.ts";
import {
  credentialOf,
  type SaltedPassword,
  saltPassword,
  saslPrep,
  type ScramMechanism,
  scramMechanismNames,
  scramMechanismOf,
  scramMechanisms,
} from "../../security/sasl/scram.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { clusterFolderOf } from "../../volume/layout.ts";
import type { StateOptions } from "../../volume/state/state_file.ts";
import { call, isKaas } from "./call.ts";

/** The users of a cluster, through its brokers or on its volume. */
export interface Users {
  readonly mechanisms: ReadonlyMap<string, readonly ScramMechanism[]>;
  /** Also knows the users of the setting `sasl.users`, if it can ask a broker. */
  has(name: string): Promise<boolean>;
  /** False unless a broker of kaas can be asked. */
  isSuperUser(name: string): Promise<boolean>;
  /** Sets a credential durably, or removes it. */
  alter(name: string, mechanism: ScramMechanism, password: SaltedPassword | null): Promise<void>;
}

/** @throws {UsageError} */
function requireUsablePassword(password: string): void {
  if (password === "") throw new UsageError(["the password is empty"]);
  if (isUsualPlaceholder(password)) throw new UsageError(["the password is a placeholder that was not filled in"]);
  if (saslPrep(password) !== password) {
    throw new UsageError(["the password has characters that only some clients normalize (SASLprep); choose another"]);
  }
}

/** Sets a password for all SCRAM mechanisms. @throws {UsageError | CommandFailure} */
export async function storePassword(users: Pick<Users, "alter">, user: string, password: string): Promise<void> {
  requireUsablePassword(password);
  for (const mechanism of scramMechanismNames) {
    await users.alter(user, mechanism, await saltPassword(mechanism, password));
  }
}

/** The users of a running cluster. @throws {BrokerRefusal} */
export async function servedUsers(client: ClusterClient): Promise<Users> {
  const { errorCode, results } = await client.any(
    describeUserScramCredentialsRequest,
    describeUserScramCredentialsResponse,
    // Like null, this asks for all users. But Kafka never answers null if the caller is not authorized.
    { users: [] },
  );
  if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal("users", errorCode, null, "Describe");
  return {
    mechanisms: new Map(
      results.map(({ user, credentialInfos }) => [
        user,
        credentialInfos.flatMap(({ mechanism }) => scramMechanismOf(mechanism) ?? []),
      ]),
    ),
    async has(name) {
      const request = { users: [{ name }] };
      const reply = await client.any(
        describeUserScramCredentialsRequest,
        describeUserScramCredentialsResponse,
        request,
      );
      return reply.results[0]?.errorCode === ErrorCode.NONE;
    },
    isSuperUser: async (createdUser) =>
      await isKaas(client) &&
      (await call(client, "TryAccessChange", { createdUser }, { subject: "users" })).isSuperUser,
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
      if (result.errorCode !== ErrorCode.NONE) {
        throw new BrokerRefusal(`user ${name}`, result.errorCode, result.errorMessage, "Alter");
      }
    },
  };
}

/** The users on a volume; no broker needs to run. @throws {DiskError} */
export async function storedUsers(state: StateOptions): Promise<Users> {
  const store = new UserStore(state);
  await store.reload();
  return {
    mechanisms: new Map(
      store.names().map((name) => [name, scramMechanismNames.filter((one) => store.credential(name, one))]),
    ),
    has: (name) => Promise.resolve(store.names().includes(name)),
    isSuperUser: () => Promise.resolve(false),
    async alter(name, mechanism, password) {
      await makeDurableFolder(state.disk, clusterFolderOf(state.dataFolder));
      const refusal = await store.alter(
        () => [{ name, mechanism, credential: password && credentialOf(mechanism, password) }],
      );
      if (refusal !== null) throw new CommandFailure(refusal.message);
    },
  };
}
