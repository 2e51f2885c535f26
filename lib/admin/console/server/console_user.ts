/**
 * A user at an address, and their connections to the brokers. The brokers authorize, throttle and audit these like any
 * client's. Nothing that was read for one user is shown to another.
 */

import { isWildcard } from "../../../base/ip_address.ts";
import { ANONYMOUS_PRINCIPAL } from "../../../base/principal.ts";
import { ClusterClient } from "../../../network/client/cluster_client.ts";
import type { Connect } from "../../../network/client/connection.ts";
import { connectInterBroker } from "../../../network/client/transport.ts";
import { impersonationCredentials } from "../../../security/authentication/cluster_secret.ts";
import { authenticate } from "../../../security/sasl/client.ts";
import type { HostBroker, Identity } from "../gateway/calls.ts";
import { Measurements } from "./measurements.ts";

const TIMEOUT_MS = 30_000;
const IDLE_MS = 120_000;
const MAX_IDLE_CLIENTS = 8;

export class ConsoleUser {
  static readonly #all = new Map<string, ConsoleUser>();
  readonly measurements: Measurements = new Measurements((run) => this.use(run));
  /** A client serves one caller at a time. */
  readonly #idle: ClusterClient[] = [];
  #expiry: ReturnType<typeof setTimeout> | undefined;
  #isGone = false;

  private constructor(readonly who: Identity, public home: HostBroker) {}

  static of(who: Identity, home: HostBroker): ConsoleUser {
    const key = JSON.stringify(who);
    const consoleUser = ConsoleUser.#all.get(key) ?? new ConsoleUser(who, home);
    ConsoleUser.#all.set(key, consoleUser);
    consoleUser.home = home;
    clearTimeout(consoleUser.#expiry);
    consoleUser.#expiry = setTimeout(() => {
      ConsoleUser.#all.delete(key);
      consoleUser.#isGone = true;
      for (const client of consoleUser.#idle.splice(0)) client.close();
    }, IDLE_MS);
    return consoleUser;
  }

  /** Lends `run` a client that knows the current brokers. */
  async use<T>(run: (client: ClusterClient) => Promise<T>): Promise<T> {
    const client = this.#idle.pop() ?? this.#newClient();
    try {
      await client.metadata([]);
      return await run(client);
    } finally {
      if (this.#isGone || this.#idle.length >= MAX_IDLE_CLIENTS) client.close();
      else this.#idle.push(client);
    }
  }

  #newClient(): ClusterClient {
    const bootstrap = [this.home.listener.advertised];
    const client = new ClusterClient({
      bootstrap,
      timeoutMs: TIMEOUT_MS,
      clientId: "kaas-console",
      connect: this.#connect,
    });
    client.waitsForStorage = false;
    return client;
  }

  readonly #connect: Connect = async ({ host, port }, signal) => {
    const { brokersKey, listener: { bound, advertised, hasTls } } = this.home;
    // Inside a container, the broker's advertised address may lead nowhere.
    const isOwn = host === advertised.host && port === advertised.port;
    if (isOwn) {
      host = isWildcard(bound.host) ? "127.0.0.1" : bound.host;
      port = bound.port;
    }
    const { socket, serverCertificate } = await connectInterBroker({
      host,
      port,
      interBroker: hasTls ? "tls" : "plain",
      caCerts: isOwn ? null : this.home.caCerts,
    }, signal);
    if (brokersKey === null) return { socket, hasTls };
    const user = this.who.user ?? ANONYMOUS_PRINCIPAL.name;
    const credentials = impersonationCredentials(user, this.who.clientHost, brokersKey, serverCertificate);
    return { socket, hasTls, logIn: (exchange) => authenticate(exchange, credentials) };
  };
}
