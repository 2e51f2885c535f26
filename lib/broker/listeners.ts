/** Binds a broker's listeners. The code for TLS is loaded only if a listener needs it. */

import { type BrokerRegistration } from "../cluster/membership/broker_record.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { interBrokerListener, listenerSecurities } from "../config/listener_security.ts";
import { BrokerListener, type ListenerAddress } from "../network/server/listener.ts";
import { planListeners } from "../network/server/listener_plan.ts";
import type { ListenerTls, TlsEnvironment } from "../security/tls/listener_tls.ts";

/** Accepts are paced. With Kafka's 50, the kernel would drop most of a burst, and clients would retry for seconds. */
const DEFAULT_BACKLOG = 4096;

/** The listeners of a broker, and the TLS files of those that have TLS. */
export interface BoundListeners {
  readonly listeners: BrokerListener[];
  readonly tls: ListenerTls[];
}

/** Binds all listeners, or none. @throws {Error} if a setting or file is not usable, or an address is in use */
export async function bindListeners(
  config: BrokerConfig,
  hostname: string,
  environment: TlsEnvironment,
): Promise<BoundListeners> {
  const plan = planListeners(config, hostname);
  if ("problems" in plan) throw new Error(plan.problems.join("; "));
  const tls: ListenerTls[] = [];
  for (const security of listenerSecurities(config).filter(({ hasTls }) => hasTls)) {
    const { ListenerTls } = await import("../security/tls/listener_tls.ts");
    const { hasFullTls } = await import("../network/tls_support.ts");
    tls.push(await ListenerTls.load(security, environment, !hasFullTls));
  }
  const listeners: BrokerListener[] = [];
  for (const address of plan) {
    const { name, hostname, port } = address;
    try {
      listeners.push(await bind(config, address, tls.find(({ security }) => security.name === name)));
    } catch (error) {
      for (const listener of listeners) await listener.close();
      throw new Error(`listener ${name} cannot listen on ${hostname}:${port}`, { cause: error });
    }
  }
  return { listeners, tls };
}

/** Returns the listeners as the broker's record lists them. */
export function recordedListeners(
  config: BrokerConfig,
  listeners: readonly BrokerListener[],
): BrokerRegistration["listeners"] {
  const interBroker = interBrokerListener(config)!;
  return listeners.map(({ info: { name, advertisedHost: host, advertisedPort: port } }) => ({
    name,
    host,
    port,
    ...name === interBroker.name && { interBroker: interBroker.hasTls ? "tls" : "plain" },
  }));
}

async function bind(config: BrokerConfig, address: ListenerAddress, tls?: ListenerTls): Promise<BrokerListener> {
  const setting = "socket.listen.backlog.size";
  const backlog = config.given()[setting] === undefined ? DEFAULT_BACKLOG : config.get(setting);
  if (tls === undefined) return BrokerListener.bind(address, backlog);
  const { listenWithTls } = await import("../security/tls/listener_with_tls.ts");
  return new BrokerListener(address, ...await listenWithTls(address, backlog, tls, tls.security.isInterBroker));
}
