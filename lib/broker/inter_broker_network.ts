/**
 * How a broker reaches the others: the table of its connections, their addresses, TLS, and the authentication with the
 * cluster's secret.
 */

import type { LeaseWatch } from "../cluster/lease/lease_watch.ts";
import { type BrokerRecord, listenerForBrokers } from "../cluster/membership/broker_record.ts";
import { BrokerConnections, type InterBrokerConnections } from "../network/client/broker_connections.ts";
import type { InterBrokerAddress } from "../network/client/transport.ts";
import type { ClusterSecret } from "../security/authentication/cluster_secret.ts";
import type { ListenerTls } from "../security/tls/listener_tls.ts";
import type { Platform } from "../volume/platform.ts";
import type { Cluster } from "./partitions/leadership/cluster_view.ts";

/**
 * Returns a set of connections for each use. Responses on a connection keep their order, so requests that must not wait
 * for one another have separate sets. Whoever uses a set closes it.
 */
export function connectionTable(connect: () => InterBrokerConnections) {
  return {
    /** Transaction markers, and all else that handlers ask of other brokers. */
    requests: connect(),
    /** A heartbeat must not wait for a marker's sync. */
    heartbeats: connect(),
    /** A marker must not wait behind a dead-letter topic. */
    shares: connect(),
    /** For measuring consumer lag. */
    metrics: connect(),
    /** The steps of a snapshot must not queue behind a transaction marker that the snapshot itself is delaying. */
    snapshots: connect(),
    /** The steps of incremental backups continue while a snapshot is saved. */
    increments: connect(),
    /** Calls to the owner of the schema registry. Those that are quick must not wait for the others. */
    schemas: { quick: connect(), slow: connect() },
  };
}

export class InterBrokerNetwork {
  #secret: ClusterSecret | null = null;

  /** @param tls the TLS files of this broker's listeners */
  constructor(private readonly platform: Platform, private readonly tls: readonly ListenerTls[]) {}

  /** Must precede the first request. The secret cannot come earlier: it announces its changes over this network. */
  logInWith(secret: ClusterSecret): void {
    this.#secret = secret;
  }

  /** Returns a new set of connections, each of which is opened on first use. */
  connect(cluster: Cluster, brokers: LeaseWatch<BrokerRecord>): InterBrokerConnections {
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
  const caCerts = tls.find(({ security }) => security.name === listener?.name)?.knownIssuers;
  return address ? { ...address, interBroker: listener.interBroker, caCerts } : null;
}
