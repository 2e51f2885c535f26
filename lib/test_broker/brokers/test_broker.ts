/** One run of a test broker, from its start to its stop or crash. */

import type { Answerer, RunningEndpoint } from "../../admin/http/endpoint.ts";
import { startRegistry } from "../../admin/schemas/listener.ts";
import type { RegistrySettings } from "../../admin/schemas/settings.ts";
import { repeat } from "../../base/clock.ts";
import { formatAddress } from "../../base/ip_address.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { BrokerInternals, Instruments } from "../../broker/instruments.ts";
import { type RunningBroker, startBroker } from "../../broker/start_broker.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { AnyHandler } from "../../network/server/handler.ts";
import type { Machine } from "./machine.ts";

const JOINING_POLL_MS = 4;

export interface BrokerSettings {
  readonly config: BrokerConfig;
  readonly registry: RegistrySettings | null;
}

/** What comes between clients and a broker. */
export interface Hooks extends Pick<Instruments, "wrap" | "policyFor"> {
  beforeRegistry(gateway: Answerer, nodeId: number): Answerer;
}

export interface TestBrokerOptions {
  readonly nodeId: number;
  readonly settings: BrokerSettings;
  /** The ports of the listeners in an earlier run, by name. */
  readonly ports: ReadonlyMap<string, number> | undefined;
  readonly machine: Machine;
  readonly hooks: Hooks;
  readonly formerTopicId: Instruments["formerTopicId"];
  readonly logger: Logger;
}

export class TestBroker {
  private constructor(
    private readonly options: TestBrokerOptions,
    private readonly running: RunningBroker,
    readonly internals: BrokerInternals,
    /** Without the hooks. */
    readonly handlers: readonly AnyHandler[],
  ) {}

  /** @throws {Error} */
  static async start(options: TestBrokerOptions): Promise<TestBroker> {
    const { nodeId, settings: { config }, ports, machine, hooks } = options;
    // A fixed port is that of broker 0, and the others follow it.
    const ownPort = (address: string) => address.replace(/(?<=:)[1-9]\d*$/, (port) => `${Number(port) + nodeId}`);
    const listeners = config.get("listeners").map((one) =>
      ownPort(one).replace(/:0$/, `:${ports?.get(one.split(":")[0]) ?? 0}`)
    );
    const advertised = config.get("advertised.listeners")?.map(ownPort).join() || undefined;
    const { disk, clock, locks, coordinatorClock } = machine;
    let internals: BrokerInternals | undefined;
    let own: readonly AnyHandler[] = [];
    // A broker that joins others has not heard of their controller yet, and would look for its assignment only rarely.
    const polling = nodeId > 0 ? repeat(clock, JOINING_POLL_MS, () => internals?.pollAssignment()) : null;
    const bound = config.with({ "listeners": listeners.join(), "advertised.listeners": advertised });
    const running = await startBroker(bound, options.logger, {
      disk,
      clock,
      locks,
      instruments: {
        coordinatorClock,
        formerTopicId: options.formerTopicId,
        policyFor: hooks.policyFor,
        wrap: (handlers, broker) => hooks.wrap(own = handlers, broker),
        attach: (attached) => internals = attached,
      },
    }).catch((error) => machine.switchOff().then(() => Promise.reject(error)));
    polling?.cancel();
    options.logger.info("kaas broker started", { port: running.advertised[0].port });
    return new TestBroker(options, running, internals!, own);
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
    const { nodeId, settings: { config, registry }, hooks, logger } = this.options;
    const address = registry?.address ? { ...registry.address, port: port ?? registry.address.port } : null;
    const settings = { config, registry: registry && { ...registry, address } };
    return startRegistry(this.running, settings, logger, (gateway) => hooks.beforeRegistry(gateway, nodeId));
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
