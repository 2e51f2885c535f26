/** Binds the console's port. All else is loaded with the first request, and nothing here can fail a broker. */

import { isLoopback } from "../../../base/ip_address.ts";
import { HttpServer } from "../../../base/observability/http_server.ts";
import { errorText, type Logger } from "../../../base/observability/logger.ts";
import type { RunningBroker } from "../../../broker/start_broker.ts";
import { listenerSecurities, type ListenerSecurity } from "../../../config/listener_security.ts";
import type { Gateway } from "./gateway.ts";
import { type ConsoleSettings, DEFAULT_ADDRESS, type HostSettings } from "./settings.ts";

/** A browser opens up to six. */
const MAX_CONNECTIONS = 256;

export interface RunningConsole {
  readonly url: string;
  stop(): Promise<void>;
}

/** Returns null if the console is off, or cannot run. */
export function startConsole(broker: RunningBroker, settings: HostSettings, logger: Logger): RunningConsole | null {
  if (settings.console === null) return null;
  // A password must not open the console where it would not open a listener.
  const loginListeners = listenerSecurities(settings.config)
    .filter(({ hasSasl, clientAuth }) => !broker.authentication.isSecured || (hasSasl && clientAuth !== "required"));
  try {
    if (loginListeners.length === 0) {
      throw new Error("it needs a SASL listener that does not require a client certificate");
    }
    return listen(broker, { ...settings, ...settings.console }, loginListeners, logger);
  } catch (error) {
    logger[settings.console.address ? "warn" : "info"]("the console is off", {
      reason: errorText(error, { forPeople: true }),
    });
    return null;
  }
}

function listen(
  broker: RunningBroker,
  settings: HostSettings & ConsoleSettings,
  loginListeners: ListenerSecurity[],
  logger: Logger,
): RunningConsole {
  const { hostname, port: wantedPort } = settings.address ?? DEFAULT_ADDRESS;
  const isLocal = isLoopback(hostname);
  const tls = isLocal ? undefined : broker.authentication.tlsOf(loginListeners.find(({ hasTls }) => hasTls)?.name);
  let gateway: Promise<Gateway> | undefined;
  const onError = (error: unknown) => {
    logger.error("the console failed", { error });
    return Response.json({ error: "the console failed; see the broker's log" }, { status: 500 });
  };
  const answer = async (request: Request, clientHost: string) => {
    gateway ??= import("./gateway.ts").then(({ Gateway }) => new Gateway(broker, settings, loginListeners));
    return await (await gateway).answer(request, clientHost);
  };
  const serve = (port: number) =>
    new HttpServer({ hostname, port, tls, maxConnections: MAX_CONNECTIONS, answer, onError });
  let server: HttpServer;
  try {
    server = serve(wantedPort);
  } catch (error) {
    if (settings.address !== null) throw error;
    server = serve(0);
  }
  if (!isLocal && !broker.authentication.isSecured) {
    logger.warn("anyone on the network can use the console without logging in");
  }
  const host = ["0.0.0.0", "::"].includes(hostname) ? "localhost" : hostname.includes(":") ? `[${hostname}]` : hostname;
  return {
    url: `${tls ? "https" : "http"}://${host}:${server.port}`,
    async stop() {
      await gateway?.then((one) => one.close(), () => {});
      await server.close(0);
    },
  };
}
