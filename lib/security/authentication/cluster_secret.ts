/**
 * The secret by which brokers and controllers know one another: `DATA/__cluster/secret.json`. The file is created on
 * first use. Processes authenticate with SCRAM, so the secret is never sent and both sides prove that they have it.
 *
 * Over TLS, the SCRAM key also depends on the server's certificate. A man in the middle presents another one and fails, so
 * brokers need neither a trust store nor matching host names.
 */

import * as z from "zod";
import { finishesWithin } from "../../base/clock.ts";
import type { Refusal } from "../../base/errors.ts";
import { BROKER_PRINCIPAL, type Principal, userPrincipal } from "../../base/principal.ts";
import type { SendRequest } from "../../network/client/connection.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";
import { refusalOfChange } from "../../volume/state/change_lock.ts";
import { StateFile, type StateOptions } from "../../volume/state/state_file.ts";
import { authenticate, type SaslCredentials } from "../sasl/client.ts";
import { hmac, isSameSecret, MIN_ITERATIONS, randomText, type SaltedPassword } from "../sasl/scram.ts";

/** The SASL mechanism of brokers, which is never listed, and shares no names with users. */
export const BROKER_MECHANISM = "KAAS-BROKER";
export const BROKER_SCRAM = "SCRAM-SHA-256";

/** Begins a command's SCRAM name. The operating system's user follows, without spaces. */
const COMMAND = "command:";

/** On a slower volume, an authentication goes ahead with the secret that is known. */
const REREAD_MS = 100;

const fileSchema = z.looseObject({ secret: z.string().min(32) });

function connectionKey(brokersKey: Uint8Array, serverCertificate: Uint8Array | null): SaltedPassword {
  const saltedPassword = hmac(BROKER_SCRAM, brokersKey, serverCertificate ?? "");
  return { saltedPassword, salt: new Uint8Array(), iterations: MIN_ITERATIONS };
}

/**
 * Returns a way to authenticate with the secret that has only the permissions of a user at an address. The console uses
 * it.
 */
export function impersonationCredentials(
  user: string,
  clientHost: string,
  brokersKey: Uint8Array,
  serverCertificate: Uint8Array | null,
): SaslCredentials {
  const key = connectionKey(brokersKey, serverCertificate);
  return { mechanism: BROKER_MECHANISM, scram: BROKER_SCRAM, user: `${clientHost} ${user}`, key };
}

/** Returns who authenticates with the secret under this SCRAM name: a broker, a command, or the user that it acts for. */
export function principalOfBrokerLogin(name: string): Principal {
  const [clientHost, ...user] = name.split(" ");
  if (user.length > 0) return { ...userPrincipal(user.join(" ")), clientHost };
  return name.startsWith(COMMAND) ? { ...BROKER_PRINCIPAL, osUser: name.slice(COMMAND.length) } : BROKER_PRINCIPAL;
}

export class ClusterSecret {
  readonly #file: StateFile<{ secret: string | null }>;
  #secret: string | null = null;
  #reading: Promise<Refusal | null> | null = null;

  constructor(private readonly options: StateOptions) {
    this.#file = new StateFile<{ secret: string | null }>(options, {
      name: "secret.json",
      isPrivate: true,
      initial: { secret: null },
      parse: (json) => fileSchema.parse(json),
      apply: ({ secret }) => this.#secret = secret,
    });
  }

  /** Returns a key for one purpose. The file is read again, since it may have been replaced. @throws {Error} */
  async derive(purpose: string): Promise<Uint8Array> {
    const reading = this.#reading ??= this.#readOrCreate().catch(refusalOfChange).finally(() => this.#reading = null);
    await (this.#secret === null ? reading : finishesWithin(this.options.clock, REREAD_MS, reading));
    if (this.#secret === null) {
      const refusal = await reading;
      throw new Error(
        `cannot read or create __cluster/secret.json (${refusal?.message}); check the volume and try again`,
      );
    }
    return hmac(BROKER_SCRAM, this.#secret, purpose);
  }

  /** Returns the SCRAM key of brokers for a connection. The certificate is null without TLS. @throws {Error} */
  async brokerKey(serverCertificate: Uint8Array | null): Promise<SaltedPassword> {
    return connectionKey(await this.derive("brokers"), serverCertificate);
  }

  /** Returns whether an Authorization header is that of {@link healthHeader}. @throws {Error} */
  async isHealthHeader(authorization: string): Promise<boolean> {
    if (!/^Kaas [0-9a-f]{64}$/.test(authorization)) return false;
    return isSameSecret(Uint8Array.fromHex(authorization.slice("Kaas ".length)), await this.derive("health"));
  }

  /** Authenticates at another broker; see {@link authenticate}. @throws {Error} */
  async logIn(exchange: SendRequest, serverCertificate: Uint8Array | null): Promise<number> {
    return await logInAs("broker", exchange, await this.brokerKey(serverCertificate));
  }

  async #readOrCreate(): Promise<Refusal | null> {
    await this.#file.load();
    if (this.#secret !== null) return null;
    return await this.#file.alter(({ secret }) => ({ secret: secret ?? randomText() }));
  }
}

/** Returns the Authorization header that opens health listeners, and nothing else; null if the secret cannot be read. */
export async function healthHeader(disk: Disk, dataFolder: string): Promise<string | null> {
  const key = await storedKey(disk, dataFolder, "health");
  return key && `Kaas ${key.toString("hex")}`;
}

/** Returns {@link ClusterSecret.logIn} for a command that only reads the volume; null if the secret cannot be read. */
export async function storedBrokerLogin(
  disk: Disk,
  dataFolder: string,
  osUser: string,
): Promise<ClusterSecret["logIn"] | null> {
  const key = await storedKey(disk, dataFolder, "brokers");
  const name = COMMAND + osUser.replaceAll(" ", "_");
  return key && ((exchange, serverCertificate) => logInAs(name, exchange, connectionKey(key, serverCertificate)));
}

async function storedKey(disk: Disk, dataFolder: string, purpose: string) {
  const file = new JsonFile(disk, clusterPath(dataFolder, "secret.json"), fileSchema.parse);
  const stored = await file.readOrThrow().catch(() => null);
  return stored && hmac(BROKER_SCRAM, stored.secret, purpose);
}

function logInAs(user: string, exchange: SendRequest, key: SaltedPassword): Promise<number> {
  return authenticate(exchange, { mechanism: BROKER_MECHANISM, scram: BROKER_SCRAM, user, key });
}
