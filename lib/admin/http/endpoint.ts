/** Binds the port of the console or the schema registry. All else is loaded with the first request, and nothing here can fail a broker. */

import { systemClock } from "../../base/clock.ts";
import { formatAddress, isLoopback, isWildcard } from "../../base/ip_address.ts";
import type { HttpRequest } from "../../base/observability/http_handler.ts";
import { type HttpOptions, type HttpServer, serveHttp } from "../../base/observability/http_server.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import type { RunningBroker } from "../../broker/start_broker.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { listenerSecurities, type ListenerSecurity } from "../../config/listener_security.ts";
import type { HttpAddress } from "./address.ts";

/** The default connection limit; a browser opens up to six. */
export const FEW_CONNECTIONS = 256;

export interface Answerer extends Pick<HttpOptions, "answer"> {
  close?(): void;
}

export interface EndpointOptions {
  /** For the log, such as "the console". */
  readonly name: string;
  readonly broker: RunningBroker;
  readonly config: BrokerConfig;
  readonly logger: Logger;
  /** If null, the endpoint takes `defaultAddress`, or a free port if that is busy. */
  readonly address: HttpAddress | null;
  defaultAddress(loginListeners: readonly ListenerSecurity[]): HttpAddress;
  /** Whether it serves requests without credentials, although a listener requires them. */
  readonly admitsAnonymous?: boolean;
  /** Default: {@link FEW_CONNECTIONS}. */
  maxConnections?(): number;
  /**
   * @param loginListeners the listeners whose ways of authenticating the endpoint accepts
   * @param isLocal whether the endpoint listens only on loopback
   */
  load(loginListeners: readonly ListenerSecurity[], isLocal: boolean): Promise<Answerer>;
  /** Returns the JSON for an unexpected failure. */
  failureOf(message: string): unknown;
}

export interface RunningEndpoint {
  readonly url: string;
  stop(): Promise<void>;
}

/** Returns null if the endpoint cannot run. */
export function startEndpoint(options: EndpointOptions): RunningEndpoint | null {
  const { name, broker, config, logger, address } = options;
  // A password alone must not grant access here if the Kafka listener also requires a client certificate.
  const loginListeners = listenerSecurities(config)
    .filter(({ hasSasl, clientAuth }) => !broker.authentication.isSecured || (hasSasl && clientAuth !== "required"));
  try {
    if (loginListeners.length === 0 && !options.admitsAnonymous) {
      throw new Error("it needs a SASL listener that does not require a client certificate");
    }
    return listen(options, loginListeners);
  } catch (error) {
    logger[address ? "warn" : "info"](`${name} is off`, { reason: errorText(error, { forPeople: true }) });
    return null;
  }
}

function listen(options: EndpointOptions, loginListeners: readonly ListenerSecurity[]): RunningEndpoint {
  const { name, broker, logger, address, maxConnections = () => FEW_CONNECTIONS } = options;
  const { hostname, port: wantedPort } = address ?? options.defaultAddress(loginListeners);
  const isLocal = isLoopback(hostname);
  const tls = isLocal ? undefined : broker.authentication.tlsOf(loginListeners.find(({ hasTls }) => hasTls)?.name);
  let answerer: Promise<Answerer> | undefined;
  const onError = (error: unknown) => {
    logger.error(`${name} failed`, { error });
    return Response.json(options.failureOf(`${name} failed; see the broker's log`), { status: 500 });
  };
  const answer = async (request: HttpRequest, clientHost: string) =>
    await (await (answerer ??= options.load(loginListeners, isLocal))).answer(request, clientHost);
  const limits = { maxConnections, reportLimit: broker.reportLimit };
  const serve = (port: number) =>
    serveHttp({ name, clock: systemClock, hostname, port, tls, ...limits, answer, onError });
  let server: HttpServer;
  try {
    server = serve(wantedPort);
  } catch (error) {
    if (address !== null) throw error;
    server = serve(0);
  }
  // The default address needs no warning: it is no more exposed than the listeners, which the startup log warns about.
  if (address !== null && !isLocal && (options.admitsAnonymous || !broker.authentication.isSecured)) {
    logger.warn(`anyone on the network can use ${name} without authentication`);
  }
  const host = isWildcard(hostname) ? "localhost" : hostname;
  return {
    url: `${tls ? "https" : "http"}://${formatAddress({ host, port: server.port })}`,
    async stop() {
      await answerer?.then((one) => one.close?.(), () => {});
      await server.close(0);
    },
  };
}
