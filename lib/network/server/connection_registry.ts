/** Tracks all connections of a worker: enforces the limits, closes idle connections, and closes all at shutdown. */

import { repeat, type Timer } from "../../base/clock.ts";
import { parseAddress, parseHostAddress } from "../../base/ip_address.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { Connection, type ConnectionOrigin, type ConnectionServices, type Socket } from "./connection.ts";

/**
 * A listener pauses for a millisecond after this many clients that have yet to authenticate. Authentications are slower
 * anyway.
 */
const LOGINS_PER_PAUSE = 2;

/** The current limits. They may change at runtime. */
export interface ConnectionLimits {
  /** Returns the limit on open connections (max.connections). */
  maxConnections(): number;
  /** Returns the limit for one address (max.connections.per.ip and its overrides). */
  maxConnectionsOf(clientHost: string): number;
  /** Returns the idle timeout (connections.max.idle.ms); negative for none. */
  maxIdleMs(): number;
  /** Charges an address for a new connection. Returns whether that exceeds its connection_creation_rate. */
  isTooFrequent?(clientHost: string): boolean;
  /** Charges for an admitted connection. Returns the ms until the next one (max.connection.creation.rate). */
  accepted?(): number;
  /** Adds to a count that the broker's other workers use too. Returns the sum. */
  sharedCount?(key: string, added: number): number;
}

/** Returns the configured limits. */
export function connectionLimitsOf(config: Pick<BrokerConfig, "get">): ConnectionLimits {
  return {
    maxConnections: () => config.get("max.connections"),
    maxIdleMs: () => config.get("connections.max.idle.ms"),
    maxConnectionsOf: (clientHost) =>
      countFor(clientHost, config.get("max.connections.per.ip.overrides") ?? "") ??
        config.get("max.connections.per.ip"),
  };
}

/** Returns a host's count in `HOST:COUNT,HOST:COUNT`; null if it is not listed. */
function countFor(clientHost: string, overrides: string): number | null {
  if (overrides === "") return null;
  const client = parseAddress(clientHost);
  for (const pair of overrides.split(",")) {
    const colon = pair.lastIndexOf(":");
    const count = Number(pair.slice(colon + 1));
    const address = parseHostAddress(pair.slice(0, colon).trim());
    if (address !== null && address === client && Number.isInteger(count) && count >= 0) return count;
  }
  return null;
}

const ALL_HOSTS = "*";

interface Counts {
  readonly total: number;
  readonly ofHost: number;
}

/** The client connections of a worker. */
export class ConnectionRegistry {
  readonly #services: ConnectionServices;
  readonly #limits: ConnectionLimits;
  readonly #connections = new Set<Connection>();
  readonly #countByHost = new Map<string, number>();
  #nextId = 1;
  #loginCount = 0;
  /** How many of the process's file descriptors connections may use. */
  #maxOpen = Infinity;
  #sweep: Timer | null = null;

  constructor(services: ConnectionServices, limits: ConnectionLimits) {
    this.#services = services;
    this.#limits = limits;
  }

  /** The open connections. */
  get connections(): ReadonlySet<Connection> {
    return this.#connections;
  }

  /**
   * Serves a socket, or closes it if a limit is reached. Returns the ms to wait before the next accept.
   */
  admit(
    socket: Socket,
    { listener, clientHost, clientPort }: Omit<ConnectionOrigin, "connectionId">,
  ): number {
    const { counters } = this.#services;
    // Count the connection before the check, so that two workers cannot both take the last slot.
    if (this.#isRefused(clientHost, this.#count(clientHost, 1)) || this.#limits.isTooFrequent?.(clientHost)) {
      this.#count(clientHost, -1);
      counters.connectionsRefused++;
      socket.close();
      return 0;
    }
    counters.connectionsAccepted++;
    const connection = new Connection(
      socket,
      { connectionId: this.#nextId++, listener, clientHost, clientPort },
      this.#services,
    );
    this.#connections.add(connection);
    this.#sweep ??= repeat(this.#services.clock, () => this.#sweepIntervalMs(), () => this.#closeIdle());
    connection.serve().then(() => this.#remove(connection));
    const pauses = connection.connectionState.login?.isPending && ++this.#loginCount % LOGINS_PER_PAUSE === 0;
    const throttleMs = this.#limits.accepted?.() ?? 0;
    if (throttleMs > 0) this.#services.dispatcher.reportLimit("max.connection.creation.rate", clientHost);
    return Math.max(throttleMs, pauses ? 1 : 0);
  }

  /** Limits the connections because file descriptors are scarce. Closes the newest ones that exceed the limit. */
  limitTo(maxOpen: number): void {
    this.#maxOpen = maxOpen;
    for (const connection of [...this.#connections].slice(maxOpen)) connection.close("out of file descriptors");
  }

  /** Closes each connection once its pending responses are written, or after `withinMs`. */
  async finish(withinMs: number): Promise<void> {
    const closed = [...this.#connections].map((connection) => {
      connection.finish(withinMs);
      return connection.closed;
    });
    await Promise.all(closed);
  }

  /** Returns the number of connections to all workers. */
  total(): number {
    return this.#add(ALL_HOSTS, 0);
  }

  #count(clientHost: string, added: number): Counts {
    return { total: this.#add(ALL_HOSTS, added), ofHost: this.#add(clientHost, added) };
  }

  #add(host: string, added: number): number {
    const own = (this.#countByHost.get(host) ?? 0) + added;
    if (own === 0) this.#countByHost.delete(host);
    else this.#countByHost.set(host, own);
    return this.#limits.sharedCount?.(`connections ${host}`, added) ?? own;
  }

  #isRefused(clientHost: string, { total, ofHost }: Counts): boolean {
    return this.#isReached("max.connections", total - 1, this.#limits.maxConnections(), clientHost) ||
      this.#isReached("ulimit -n", this.#connections.size, this.#maxOpen, clientHost) ||
      this.#isReached("max.connections.per.ip", ofHost - 1, this.#limits.maxConnectionsOf(clientHost), clientHost);
  }

  #isReached(setting: string, present: number, limit: number, clientHost: string): boolean {
    if (present < limit) return false;
    this.#services.dispatcher.reportLimit(setting, clientHost, { limit });
    return true;
  }

  #remove(connection: Connection): void {
    const { clientHost } = connection;
    this.#connections.delete(connection);
    this.#count(clientHost, -1);
    if (this.#connections.size > 0) return;
    this.#sweep?.cancel();
    this.#sweep = null;
  }

  #sweepIntervalMs(): number {
    const maxIdleMs = this.#limits.maxIdleMs();
    return maxIdleMs < 0 ? 10_000 : Math.min(Math.max(maxIdleMs / 10, 50), 10_000);
  }

  #closeIdle(): void {
    const maxIdleMs = this.#limits.maxIdleMs();
    const since = maxIdleMs < 0 ? -Infinity : this.#services.clock.monotonicMs() - maxIdleMs;
    for (const connection of this.#connections) {
      const { idleSinceMs } = connection;
      if (idleSinceMs !== null && idleSinceMs <= since) connection.close("idle for too long");
      else connection.closeIfOverdue();
    }
  }
}
