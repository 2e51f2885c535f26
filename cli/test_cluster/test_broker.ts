/** One run of a test broker, from its start to its stop or crash. */

import type { RunningEndpoint } from "../../lib/admin/http/endpoint.ts";
import { startRegistry } from "../../lib/admin/schemas/listener.ts";
import { repeat } from "../../lib/base/clock.ts";
import { formatAddress } from "../../lib/base/ip_address.ts";
import type { Logger } from "../../lib/base/observability/logger.ts";
import type { BrokerInternals } from "../../lib/broker/instruments.ts";
import { type RunningBroker, startBroker } from "../../lib/broker/start_broker.ts";
import { resolveSettings, type StartSettings } from "../broker_settings.ts";
import type { Params } from "./calls.ts";
import type { Faults } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { rejoining } from "./rejoining.ts";

export type Settings = Params<"start">["settings"];

const JOINING_POLL_MS = 4;

const DEFAULTS: Settings = {
  "listeners": "PLAINTEXT://127.0.0.1:0",
  "registry.listen": "127.0.0.1:0",
  "group.initial.rebalance.delay.ms": 0,
  // A busy machine must not make a session expire. A crash is noticed by the closed port and the free lock.
  "broker.session.timeout.ms": 60_000,
  "log.dir.ballast.bytes": 0,
  "log.dir.reserve.bytes": 0,
  "log.cleaner.min.cleanable.ratio": 0,
};

export interface TestBrokerOptions {
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly settings: Settings;
  /** The ports of the listeners in an earlier run, by name. */
  readonly ports: ReadonlyMap<string, number> | undefined;
  readonly machine: Machine;
  readonly faults: Faults;
  readonly logger: Logger;
}

export class TestBroker {
  private constructor(
    private readonly options: TestBrokerOptions,
    private readonly resolved: StartSettings,
    private readonly running: RunningBroker,
    readonly internals: BrokerInternals,
  ) {}

  /** @throws {Error} */
  static async start(options: TestBrokerOptions): Promise<TestBroker> {
    const { nodeId, dataFolder, ports, machine, faults } = options;
    const resolved = resolveSettings({
      flags: { "data": [dataFolder], "node-id": [`${nodeId}`] },
      set: Object.entries({ ...DEFAULTS, ...options.settings }).map(([name, value]) => `${name}=${value}`),
      environment: {},
      file: null,
    });
    if ("problems" in resolved) throw new Error(resolved.problems.join("; ").replaceAll("--set ", "setting "));
    const listeners = resolved.config.get("listeners").map((one) =>
      one.replace(/:0$/, `:${ports?.get(one.split(":")[0]) ?? 0}`)
    );
    const { disk, clock, locks, coordinatorClock } = machine;
    let internals: BrokerInternals | undefined;
    // A broker that joins others has not heard of their controller yet, and would look for its assignment only rarely.
    const polling = nodeId > 0 ? repeat(clock, JOINING_POLL_MS, () => internals?.pollAssignment()) : null;
    const running = await startBroker(resolved.config.with({ listeners: listeners.join() }), options.logger, {
      disk,
      clock,
      locks,
      instruments: {
        coordinatorClock,
        wrap: (handlers, broker) => faults.wrap(handlers.map(rejoining), broker),
        attach: (attached) => internals = attached,
      },
    }).catch((error) => machine.switchOff().then(() => Promise.reject(error)));
    polling?.cancel();
    options.logger.info("kaas broker started", { port: running.advertised[0].port });
    return new TestBroker(options, resolved, running, internals!);
  }

  /** `HOST:PORT` of the first listener. */
  get address(): string {
    return formatAddress(this.running.advertised[0]);
  }

  get ports(): Map<string, number> {
    return new Map(this.running.listeners.map(({ name, port }) => [name, port]));
  }

  /** @param port that of an earlier start. Returns null if the settings turn the registry off */
  startRegistry(port: number | undefined): RunningEndpoint | null {
    const { config, registry } = this.resolved;
    const address = registry?.address ? { ...registry.address, port: port ?? registry.address.port } : null;
    return startRegistry(this.running, { config, registry: registry && { ...registry, address } }, this.options.logger);
  }

  async createSecret(): Promise<void> {
    await this.running.secret.brokerKey(null);
  }

  /** Hands the partitions over, and closes all files. */
  async stop(): Promise<void> {
    await this.running.stop().finally(() => this.crash());
  }

  async crash(): Promise<void> {
    await Promise.all([this.options.machine.switchOff(), this.internals.closeSockets()]);
  }
}
