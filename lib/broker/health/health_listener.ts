/** The health listener of a broker. It answers from before the broker has joined its cluster. */

import { formatAddress, isWildcard } from "../../base/ip_address.ts";
import type { Component } from "../../base/lifecycle.ts";
import { type HealthAddress, serveHealth } from "../../base/observability/health_server.ts";
import type { ReportLimit } from "../../base/observability/limit_hits.ts";
import type { MetricExport } from "../../base/observability/metric_export.ts";
import { BROKER_PRINCIPAL, type Principal } from "../../base/principal.ts";
import { healthAccess, healthNeedsLogin } from "../../cluster/controller/health_access.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Authentication } from "../../security/authentication/authentication.ts";
import type { ClusterSecret } from "../../security/authentication/cluster_secret.ts";
import type { Authorizer } from "../../security/authorization/authorizer.ts";
import type { ListenerTls } from "../../security/tls/listener_tls.ts";
import type { OtherWorkers } from "../workers/other_workers.ts";
import type { BrokerHealth } from "./broker_health.ts";
import { healthOfAll } from "./worker_health.ts";

export interface HealthListenerOptions {
  readonly config: BrokerConfig;
  readonly authorizer: Authorizer;
  readonly health: BrokerHealth;
  readonly metricExport: MetricExport;
  readonly reportLimit: ReportLimit;
  readonly workers?: OtherWorkers;
  /** The TLS files of the Kafka listeners. */
  readonly tls: readonly ListenerTls[];
}

/** Serves plain HTTP, which probes need, and the same over TLS on `health.ssl.port`. */
export class HealthListener implements Component {
  /** The port of plain HTTP; null if there is no listener. */
  port: number | null = null;
  #logins: { readonly authentication: Authentication; readonly secret: ClusterSecret } | null = null;
  readonly #servers = new Set<ReturnType<typeof serveHealth>>();

  constructor(private readonly address: HealthAddress | null, private readonly options: HealthListenerOptions) {}

  /** @throws {Error} if a port cannot be listened on */
  listen(): void {
    const { address, options: { config, tls: [tls] } } = this;
    const port = config.get("health.ssl.port");
    if (address !== null) this.port = this.#serve(address).port;
    if (port === null) return;
    if (address === null || tls === undefined) {
      throw new Error("health.ssl.port needs --health-listen and a listener with TLS");
    }
    this.#serve({ ...address, port, tls });
  }

  /** Returns the URL of the health checks, or null if there are none. `advertisedHost` replaces a wildcard address. */
  url(advertisedHost: string): string | null {
    const { address, port } = this;
    if (address === null || port === null) return null;
    const host = isWildcard(address.hostname) ? advertisedHost : address.hostname;
    return `http://${formatAddress({ host, port })}`;
  }

  /** Lets users authenticate from now on. @throws {Error} if the volume cannot be used */
  async admit(authentication: Authentication, secret: ClusterSecret): Promise<void> {
    const isRestricted = authentication.isSecured || this.options.authorizer.mode !== "off";
    // This creates the secret, which `kaas partitions --states` reads.
    if (this.port !== null && isRestricted) await secret.derive("health");
    this.#logins = { authentication, secret };
  }

  async stop(): Promise<void> {
    await Promise.all(this.#servers.values().map((server) => server.close()));
    this.#servers.clear();
  }

  #serve(address: Parameters<typeof serveHealth>[0]) {
    const { config, authorizer, health, metricExport, workers, reportLimit } = this.options;
    const needsLogin = healthNeedsLogin(config);
    const access = healthAccess({ config, authorizer, needsLogin: () => needsLogin, principalOf: this.#principalOf });
    const server = serveHealth(address, workers ? healthOfAll(health, workers) : health, {
      access,
      reportLimit,
      metrics: () => metricExport.metrics(),
      workerMetrics: workers && ((isOpenMetrics) => workers.ask("metrics", isOpenMetrics)),
    });
    this.#servers.add(server);
    return server;
  }

  readonly #principalOf = async (authorization: string, clientHost: string): Promise<Principal | null> => {
    if (await this.#logins?.secret.isHealthHeader(authorization)) return BROKER_PRINCIPAL;
    return await this.#logins?.authentication.httpPrincipal(authorization, clientHost) ?? null;
  };
}
