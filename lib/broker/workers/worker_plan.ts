/** How many workers a broker has, and the settings of each. Pure. */

import { isLoopback } from "../../base/ip_address.ts";
import { MAX_WORKERS, WORKER_ID_STEP, workerId, workerOf } from "../../cluster/membership/worker_ids.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { ListenerAddress } from "../../network/server/listener.ts";
import { planListeners } from "../../network/server/listener_plan.ts";

/** The cap on `num.workers=auto`, because every worker polls the sessions of all others. */
const MAX_AUTO_WORKERS = 16;

/** Returns the settings with a number in place of `num.workers=auto`. */
export function withWorkerCount(config: BrokerConfig, cores: number): BrokerConfig {
  if (config.get("num.workers") !== "auto") return config;
  const isDeclared = config.layersOf("worker.port.step")[0].layer === "static";
  const most = isDeclared || listenersOf(config).every(isLocal) ? Math.min(cores, MAX_AUTO_WORKERS) : 1;
  for (let count = most;; count--) {
    const counted = config.with({ "num.workers": String(count) });
    if (count === 1 || workerProblems(counted).length === 0) return counted;
  }
}

/** Returns whether clients come from this machine, with no port mapping or firewall on the way. */
function isLocal({ hostname, port, advertisedHost, advertisedPort }: ListenerAddress): boolean {
  return isLoopback(hostname) && isLoopback(advertisedHost) && (advertisedPort ?? port) === port;
}

/** Returns what would keep the workers from starting. */
export function workerProblems(config: BrokerConfig): string[] {
  const nodeId = config.get("node.id") ?? 0;
  if (workerOf(nodeId) > 0) {
    return [`node.id: ${workerId(0, 1)} to ${workerId(0, MAX_WORKERS) - 1} are reserved for workers`];
  }
  if (config.workers === 1) return [];
  if (config.workers > MAX_WORKERS) return [`num.workers: expected at most ${MAX_WORKERS}`];
  if (nodeId >= WORKER_ID_STEP) return [`num.workers: several workers need a node id below ${WORKER_ID_STEP}`];
  const taken = new Set<string>();
  for (let worker = 0; worker < config.workers; worker++) {
    for (const { name, hostname, port, advertisedPort } of listenersOf(config, worker)) {
      const isTaken = port !== 0 && taken.has(`${hostname}:${port}`);
      if (isTaken || Math.max(port, advertisedPort ?? 0) > 65535) {
        const why = isTaken ? `port ${port}, which another listener has` : "a port above 65535";
        return [`num.workers: listener ${name} of worker ${worker} needs ${why}; see worker.port.step`];
      }
      taken.add(`${hostname}:${port}`);
    }
  }
  return advertisedTwice(config);
}

/** Finds an address that two workers advertise. Behind a port mapping, clients would reach the wrong worker. */
function advertisedTwice(config: BrokerConfig): string[] {
  const owners = new Map<string, number>();
  for (let worker = 0; worker < config.workers; worker++) {
    for (const { advertisedHost, port, advertisedPort } of listenersOf(config, worker)) {
      const address = `${advertisedHost}:${advertisedPort ?? port}`;
      const owner = owners.get(address) ?? worker;
      if (owner !== worker) {
        return [`num.workers: workers ${owner} and ${worker} would both advertise ${address}; see worker.port.step`];
      }
      if (advertisedPort ?? port) owners.set(address, worker);
    }
  }
  return [];
}

/** Returns the listeners of a worker; none if their settings are invalid. */
export function listenersOf(config: BrokerConfig, worker = 0): ListenerAddress[] {
  const plan = planListeners(config, "localhost");
  return "problems" in plan ? [] : plan.map((listener) => ({
    ...listener,
    port: portOf(config, listener.port, worker),
    advertisedPort: listener.advertisedPort && portOf(config, listener.advertisedPort, worker),
  }));
}

/** Returns the settings of a worker other than the first. */
export function workerConfig(config: BrokerConfig, brokerId: number, worker: number): BrokerConfig {
  const shifted = (name: "listeners" | "advertised.listeners") =>
    config.get(name)?.map((entry) => entry.replace(/\d+$/, (port) => `${portOf(config, Number(port), worker)}`)).join();
  return config.with({
    "node.id": String(workerId(brokerId, worker)),
    "listeners": shifted("listeners"),
    "advertised.listeners": shifted("advertised.listeners"),
    "health.ssl.port": undefined,
  });
}

function portOf(config: BrokerConfig, first: number, worker: number): number {
  return first === 0 ? 0 : first + worker * config.get("worker.port.step");
}
