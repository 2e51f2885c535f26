/**
 * Reaches the cluster from a machine or container that has its volume, as the brokers reach each other. The
 * authentication needs the cluster's secret, and whoever can read that has the whole volume already.
 */

import type { HostAndPort } from "../../base/ip_address.ts";
import { listenerForBrokers, parseBrokerRecord } from "../../cluster/membership/broker_record.ts";
import { brokersFolder } from "../../cluster/membership/membership.ts";
import type { Connect } from "../../network/client/connection.ts";
import { connectInterBroker } from "../../network/client/transport.ts";
import { storedBrokerLogin } from "../../security/authentication/cluster_secret.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { machineIdentity, osUser } from "../../volume/disk/machine.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";

/**
 * Returns how to connect if a broker may be serving the data folder, and the folder can be read; else null.
 * @param caCerts the issuers of the brokers' certificates, in PEM. Only Deno 2.6 needs them
 */
export async function brokersOfVolume(
  dataFolder: string,
  caCerts: readonly string[],
  { onThisMachine = false } = {},
): Promise<{ bootstrap: HostAndPort[]; connect?: Connect } | null> {
  const folder = brokersFolder(dataFolder);
  const entries = await realDisk.list(folder).catch(ignoreDiskError) ?? [];
  const files = await Array.fromAsync(
    entries.filter(({ name }) => /^\d+\.json$/.test(name)),
    ({ name }) => new JsonFile(realDisk, `${folder}/${name}`, parseBrokerRecord).read().catch(ignoreDiskError),
  );
  const records = files.flatMap((file) => file?.value ?? []).filter(({ released }) => !released);
  const own = records.filter(({ process }) => !onThisMachine || process.host === machineIdentity().host);
  const bootstrap = own.flatMap((record) => listenerForBrokers(record) ?? []);
  if (bootstrap.length === 0) return null;
  const { interBroker } = bootstrap[0];
  if (interBroker === "plain" && !own[0].security?.length) return { bootstrap };
  const logIn = await storedBrokerLogin(realDisk, dataFolder, osUser());
  const connect: Connect = async (address, signal) => {
    const { socket, serverCertificate } = await connectInterBroker({ ...address, interBroker, caCerts }, signal);
    return {
      socket,
      hasTls: interBroker === "tls",
      ...logIn && { logIn: (exchange) => logIn(exchange, serverCertificate) },
    };
  };
  return { bootstrap, connect };
}
