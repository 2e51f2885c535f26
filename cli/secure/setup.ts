/**
 * What `kaas broker --secure` does before the start. The first broker on a data folder sets the cluster up:
 *
 * 1. Under the change lock, it writes `admin.properties` with a new password, and then the CA, `ca.pem`.
 * 2. It stores the administrator with the password in that file.
 * 3. It writes `ca.crt`. Until then any broker repeats step 2; afterwards a deleted administrator stays deleted.
 *
 * Each step is durable before the next. At every start, a broker issues itself a certificate for its present addresses.
 * If `admin.properties` is missing, as after a restore, the broker writes it without a password.
 */

import { clientProperties } from "../../lib/admin/operations/security.ts";
import { storedUsers, storePassword } from "../../lib/admin/operations/users.ts";
import { runningBrokers } from "../../lib/admin/operations/volume.ts";
import { formatAddress } from "../../lib/base/ip_address.ts";
import { BrokerConfig } from "../../lib/config/broker_config.ts";
import { parseProperties } from "../../lib/config/properties.ts";
import type { ListenerAddress } from "../../lib/network/server/listener.ts";
import { planListeners } from "../../lib/network/server/listener_plan.ts";
import { jaasOptions } from "../../lib/security/sasl/jaas.ts";
import { randomText } from "../../lib/security/sasl/scram.ts";
import { issueCertificate, type KeyPair } from "../../lib/security/tls/issuing.ts";
import { identityIn } from "../../lib/security/tls/key_stores.ts";
import { readIfExists, replaceFile } from "../../lib/volume/disk/atomic_replace.ts";
import { ignoreDiskError, ignoreNotFound } from "../../lib/volume/disk/disk.ts";
import { makeDurableFolder } from "../../lib/volume/disk/durable_folder.ts";
import { exists } from "../../lib/volume/disk/exists.ts";
import { type FileReplacer, unfenced } from "../../lib/volume/disk/json_file.ts";
import { clusterFolderOf } from "../../lib/volume/layout.ts";
import { requireKnownFormat } from "../../lib/volume/state/format_version.ts";
import type { StateOptions } from "../../lib/volume/state/state_file.ts";
import { withState } from "../admin/volume_state.ts";
import type { CommandContext } from "../command_context.ts";
import { ADMINISTRATOR, clientFileIn, KEY_PLACEHOLDER, secureFolder } from "./settings.ts";

const DAYS = 3650;

/** Returns the settings with the broker's key. @throws {Error} */
export async function setUpSecurity(
  context: CommandContext,
  config: BrokerConfig,
  dataFolder: string,
): Promise<BrokerConfig> {
  const listeners = planListeners(config, Deno.hostname()) as ListenerAddress[];
  const needsKey = config.get("ssl.keystore.key") === KEY_PLACEHOLDER;
  const [{ advertisedHost: host, advertisedPort, port }] = listeners;
  const bootstrap = (advertisedPort ?? port) === 0 ? "" : formatAddress({ host, port: advertisedPort ?? port });
  const issuer = await withState(context, dataFolder, (state) => setUpCluster(state, bootstrap, needsKey));
  if (!needsKey) return config;
  const hosts = [...new Set([...listeners.map((one) => one.advertisedHost), "localhost", "127.0.0.1", "::1"])];
  const { cert, key } = await issueCertificate({ commonName: "broker", hosts, issuer, nowMs: Date.now(), days: DAYS });
  return config.with({ "ssl.keystore.key": key, "ssl.keystore.certificate.chain": cert + issuer.cert });
}

/** Returns the CA. @param isIssuer whether the CA signs the brokers' certificates */
async function setUpCluster(state: StateOptions, bootstrap: string, isIssuer: boolean): Promise<KeyPair> {
  const { disk, lock, dataFolder } = state;
  const folder = secureFolder(dataFolder);
  const read = async (name: string) =>
    new TextDecoder().decode(await readIfExists(disk, `${folder}/${name}`) ?? undefined);
  const ca = async () => identityIn(await read("ca.pem"), null, Date.now());
  const write = (fence: FileReplacer, name: string, text: string) =>
    fence.replace([{ path: `${folder}/${name}`, bytes: new TextEncoder().encode(text), isPrivate: true }]);
  const clientFile = (cert: string, password: string | null) =>
    clientProperties({ bootstrap, hasTls: true, caCerts: isIssuer ? cert : "", user: ADMINISTRATOR, password });
  await requireKnownFormat(disk, dataFolder);
  if (await read("ca.crt") !== "") {
    const issuer = await ca();
    if (!await exists(disk, clientFileIn(dataFolder))) {
      // The file is a convenience, so a full volume must not keep the broker from starting.
      await write(unfenced(disk), "admin.properties", clientFile(issuer.cert, null)).catch(ignoreDiskError);
    }
    return issuer;
  }
  await refuseBesideOpenBrokers(dataFolder);
  for (const path of [clusterFolderOf(dataFolder), folder]) await makeDurableFolder(disk, path);
  const users = await storedUsers(state);
  const { cert, key } = await issueCertificate({ commonName: "kaas CA", issuer: null, nowMs: Date.now(), days: DAYS });
  await lock.run(folder, async (fence) => {
    if ((await disk.list(folder)).some(({ name }) => name === "ca.pem")) return;
    // An administrator who exists already keeps the password.
    const password = users.mechanisms.has(ADMINISTRATOR) ? null : randomText();
    await write(fence, "admin.properties", clientFile(cert, password));
    await write(fence, "ca.pem", cert + key);
  });
  const password = jaasOptions(parseProperties(await read("admin.properties")).get("sasl.jaas.config")?.value ?? "")
    .get("password");
  if (password !== undefined) await storePassword(users, ADMINISTRATOR, password);
  const issuer = await ca();
  await replaceFile(disk, `${folder}/ca.crt`, new TextEncoder().encode(issuer.cert));
  return issuer;
}

/**
 * Refuses to start while a broker without authentication is running. That broker's clients have no credentials, and
 * would lose access to the partitions that move here.
 * @throws {Error}
 */
async function refuseBesideOpenBrokers(dataFolder: string): Promise<void> {
  const running = await runningBrokers(dataFolder).catch(ignoreNotFound) ?? [];
  const open = running.find(({ security }) => !security?.length);
  if (open === undefined) return;
  throw new Error(
    `--secure: broker ${open.nodeId} serves ${dataFolder} without authentication; stop all brokers first, or see ` +
      'the guide "Secure a running cluster"',
  );
}
