/** The thread of a worker other than the first; see `lib/broker/workers/other_workers.ts`. */
import { serveCalls } from "../lib/base/async/thread.ts";
import { systemClock } from "../lib/base/clock.ts";
import { metricTexts } from "../lib/base/observability/exposition.ts";
import {
  createLogger,
  errorText,
  type Logger,
  type RootLogger,
  silentLogger,
} from "../lib/base/observability/logger.ts";
import { otlpSettingsOf } from "../lib/base/observability/otlp/otlp_settings.ts";
import { type RunningBroker, startBroker } from "../lib/broker/start_broker.ts";
import { SharedUsage } from "../lib/broker/workers/shared_usage.ts";
import type { WorkerCall, WorkerCalls, WorkerStart } from "../lib/broker/workers/worker_calls.ts";
import { workerOf } from "../lib/cluster/membership/worker_ids.ts";
import { BrokerConfig } from "../lib/config/broker_config.ts";
import { reportUnhandled } from "./exit.ts";
import { processTerminal } from "./terminal.ts";

/** Serves the calls of the first worker until the process ends. */
export function serveAsWorker(): void {
  const calls = workerCalls();
  serveCalls({
    answer: ({ method, args }: WorkerCall) => Reflect.apply(calls[method], calls, args),
    failureOf: (error) => errorText(error, { forPeople: true }),
  });
}

function workerCalls(): WorkerCalls {
  let running: Promise<RunningBroker>;
  let logger: RootLogger;
  return {
    load() {},
    join(start) {
      logger = createLogger({ ...start.log, clock: systemClock, write: processTerminal().out });
      return new Promise((resolve, reject) => {
        running = startWorker(start, logger.with({ worker: start.worker }), resolve);
        running.catch(reject);
      });
    },
    started: async () => void await running,
    superseded: async () => await (await running).superseded,
    stop: async () => await (await running).stop().finally(logger.flush),
    async health() {
      const { health } = await running;
      return { livez: health.livez(), readyz: health.readyz(), healthz: health.healthz(), details: health.details() };
    },
    partitions: async () => [...(await running).health.partitions(null)],
    async metrics(isOpenMetrics) {
      const { metricExport, nodeId } = await running;
      return await metricTexts(metricExport.metrics(), isOpenMetrics, workerOf(nodeId));
    },
  };
}

function startWorker(start: WorkerStart, logger: Logger, onJoined: () => void): Promise<RunningBroker> {
  const usage = new SharedUsage(start.usage, start.nowMs - systemClock.monotonicMs());
  reportUnhandled((error) => logger.error("unexpected failure; please report it", { error }));
  // The first worker has reported what is wrong with the variables.
  const otlp = otlpSettingsOf(start.environment, silentLogger);
  return startBroker(BrokerConfig.of(start.settings), logger, {
    otlp,
    threadModule: start.module,
    usage,
    onJoined,
    variables: start.environment,
    savedSettings: start.savedSettings,
  });
}
