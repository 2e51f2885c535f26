/** How a broker reaches the others: their addresses, TLS, and the log-in with the cluster's secret. */

import type { LeaseWatch } from "../cluster/lease/lease_watch.ts";
import { type BrokerRecord, listenerForBrokers } from "../cluster/membership/broker_record.ts";
import { BrokerConnections, type BrokerLinks } from "../network/client/broker_connections.ts";
import type { InterBrokerAddress } from "../network/client/transport.ts";
import type { ClusterSecret } from "../security/authentication/cluster_secret.ts";
import type { ListenerTls } from "../security/tls/listener_tls.ts";
import type { Platform } from "../volume/platform.ts";
import type { Cluster } from "./partitions/cluster_view.ts";

export class InterBrokerNetwork {
  #secret: ClusterSecret | null = null;

  /** @param tls the TLS files of this broker's listeners */
  constructor(private readonly platform: Platform, private readonly tls: readonly ListenerTls[]) {}

  /** Must precede the first request. The secret cannot come earlier: it announces its changes over this network. */
  logInWith(secret: ClusterSecret): void {
    this.#secret = secret;
  }

  /** Returns a new set of connections, each of which is opened on first use. */
  connect(cluster: Cluster, brokers: LeaseWatch<BrokerRecord>): BrokerLinks {
    const { clock, logger } = this.platform;
    return new BrokerConnections({
      clock,
      logger,
      clientId: "kaas",
      addressOf: (id) => addressOfBroker(cluster, brokers, id, this.tls),
      logIn: async (exchange, certificate) => await this.#secret!.logIn(exchange, certificate),
    });
  }
}

/** Returns where another broker is reached; null if it is not alive. */
function addressOfBroker(
  cluster: Cluster,
  brokers: LeaseWatch<BrokerRecord>,
  id: number,
  tls: readonly ListenerTls[],
): InterBrokerAddress | null {
  const listener = listenerForBrokers(brokers.observations().find(({ record }) => record.nodeId === id)?.record);
  const address = listener && cluster.addresses(listener.name).find(({ nodeId }) => nodeId === id);
  const authorities = tls.find(({ security }) => security.name === listener?.name)?.knownIssuers;
  return address ? { ...address, interBroker: listener.interBroker, authorities } : null;
}
