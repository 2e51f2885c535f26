/**
 * A broker's workers after the first, as the first one sees them. Each is a thread, and a node of the cluster with its
 * own session, listeners and partitions. Records and requests never pass between workers.
 *
 * Workers start and fail together. A terminated thread could still complete a write, so none is restarted: the broker
 * exits instead. A hung worker loses its session and partitions like any node, and fails the health checks.
 */
import { settleAll } from "../../base/async/settle_all.ts";
import { Thread } from "../../base/async/thread.ts";
import { type Clock, finishesWithin, type Random } from "../../base/clock.ts";
import { listenOn } from "../../base/listener_sockets.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { requireDescriptors } from "../../volume/disk/machine.ts";
import { SharedUsage, usageMemory } from "./shared_usage.ts";
import type { WorkerCall, WorkerCalls, WorkerSetup } from "./worker_calls.ts";
import { listenersOf, workerConfig, workerProblems } from "./worker_plan.ts";

/** How long a health check or a scrape waits for a worker. Probes on Kubernetes wait for 5 s. */
const ANSWER_MS = 4000;

type Result<Method extends keyof WorkerCalls> = Awaited<ReturnType<WorkerCalls[Method]>>;

export interface OtherWorkersOptions {
  readonly config: BrokerConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly setup: WorkerSetup;
}

/** Starts, queries and stops the workers. An error names the worker that it comes from. */
export class OtherWorkers {
  readonly usage: SharedUsage;
  readonly #workers: OtherWorker[];
  readonly #failed = Promise.withResolvers<string>();
  /** Resolves with the reason when a worker can never serve again. */
  readonly failed = this.#failed.promise;
  #isStarted = false;
  #stopping: Promise<unknown> | undefined;

  constructor(private readonly options: OtherWorkersOptions) {
    this.usage = new SharedUsage(usageMemory(options.random));
    this.#workers = Array.from({ length: options.config.workers - 1 }, (_, at) => new OtherWorker(at + 1, options));
  }

  /** Starts the threads. Nothing is written yet. @throws {Error} if one of their ports is in use */
  async load(): Promise<void> {
    for (const { index } of this.#workers) {
      for (const { name, hostname, port } of listenersOf(this.options.config, index)) {
        try {
          for (const socket of listenOn(hostname, port)) socket.close();
        } catch (cause) {
          throw new Error(`listener ${name} of worker ${index} cannot listen on ${hostname}:${port}`, { cause });
        }
      }
    }
    await Promise.all(this.#workers.map((one) => one.call("load")));
  }

  /**
   * Makes the workers join the cluster. Waits briefly for their sessions, or else a controller that starts now would
   * give all their partitions to the first worker. Joining takes longer if the sessions of a dead machine must expire.
   */
  async join(brokerId: number): Promise<void> {
    const { config, clock, setup } = this.options;
    const [problem] = workerProblems(config.with({ "node.id": String(brokerId) }));
    if (problem !== undefined) throw new Error(problem);
    const joining = this.#workers.map((one) =>
      one.call("join", {
        ...setup,
        worker: one.index,
        settings: workerConfig(config, brokerId, one.index).given(),
        usage: this.usage.memory,
        nowMs: clock.monotonicMs(),
      })
    );
    await finishesWithin(clock, config.get("broker.session.timeout.ms") / 4, Promise.all(joining));
  }

  /** Resolves when all workers serve clients. @throws {Error} if a worker fails or hangs */
  async started(): Promise<void> {
    await Promise.all(this.#workers.map((one) => one.callUnlessHung("started", "load")));
    this.#isStarted = true;
    for (const one of this.#workers) {
      one.call("superseded").then((reason) => `worker ${one.index}: ${reason}`, ({ message }) => message)
        .then(this.#failed.resolve);
    }
  }

  /** Shuts all workers down cleanly, once. Their threads end with the process. */
  async stop(): Promise<void> {
    await (this.#stopping ??= settleAll(this.#workers.map((one) => one.callUnlessHung("stop", "health"))));
  }

  /** Returns each worker's answer, or null for a hung worker. Empty until the workers have started. */
  ask<Method extends "health" | "partitions" | "metrics">(method: Method, ...args: Parameters<WorkerCalls[Method]>) {
    return Promise.all(this.#isStarted ? this.#workers.map((one) => one.ask(method, ...args)) : []);
  }
}

class OtherWorker {
  readonly #thread: Thread<WorkerCall, string>;
  /** Calls in flight, shared between callers so that they do not pile up at a hung worker. */
  readonly #asked = new Map<string, Promise<unknown>>();

  constructor(readonly index: number, private readonly options: OtherWorkersOptions) {
    const errorOf = (text: string) => new Error(`worker ${index}: ${text}`);
    this.#thread = new Thread({ name: "worker", module: options.setup.module, requireDescriptors, errorOf });
  }

  call<Method extends keyof WorkerCalls>(method: Method, ...args: Parameters<WorkerCalls[Method]>) {
    return this.#thread.call((id) => ({ id, method, args })) as Promise<Result<Method>>;
  }

  async ask<Method extends keyof WorkerCalls>(method: Method, ...args: Parameters<WorkerCalls[Method]>) {
    const key = `${method} ${args}`;
    const answer = this.#asked.get(key) ?? this.call(method, ...args).finally(() => this.#asked.delete(key));
    this.#asked.set(key, answer);
    return await finishesWithin(this.options.clock, ANSWER_MS, answer) ? await answer as Result<Method> : null;
  }

  /** Waits for a long call for as long as the worker answers `probe`. */
  async callUnlessHung(method: "started" | "stop", probe: "load" | "health"): Promise<void> {
    const { clock, config } = this.options;
    const done = this.call(method);
    while (!await finishesWithin(clock, ANSWER_MS, done)) {
      const timeoutMs = ANSWER_MS + config.get("broker.session.timeout.ms");
      if (!await finishesWithin(clock, timeoutMs, this.call(probe))) throw new Error(`worker ${this.index} hangs`);
    }
  }
}
