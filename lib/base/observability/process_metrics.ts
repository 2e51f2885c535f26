/** The metrics of the process itself. */

import process from "node:process";
import { type Clock, repeat, type Timer } from "../clock.ts";
import { counter, gauge, type Metric, metricBuilders } from "./metric.ts";
import { Timings } from "./timings.ts";

const PROBE_INTERVAL_MS = 100;

/** Measures the delay of the event loop, from the first reading until it is stopped. */
export class ProcessMetrics {
  readonly #delays: Timings;
  #probe: Timer | null = null;
  #isStopped = false;

  /** Only the main thread reports what holds for the whole process. */
  constructor(private readonly clock: Clock, private readonly isMainThread: boolean) {
    this.#delays = new Timings(clock);
  }

  stop(): void {
    this.#isStopped = true;
    this.#probe?.cancel();
  }

  *metrics(): Iterable<Metric> {
    if (!this.#isStopped) this.#probe ??= this.#startProbe();
    const { rss, heapUsed } = Deno.memoryUsage();
    if (this.isMainThread) {
      const { user, system } = process.cpuUsage();
      yield counter("process_cpu_seconds_total", "CPU time of all threads.", (user + system) / 1e6);
      yield gauge("process_resident_memory_bytes", "Resident memory.", rss);
      yield gauge("process_start_time_seconds", "When the process started.", performance.timeOrigin / 1000);
    }
    yield gauge("kaas_heap_used_bytes", "JavaScript heap of the event loop.", heapUsed);
    yield metricBuilders([this.#delays], () => ({}))
      .histogram("kaas_event_loop_delay_seconds", "Event loop delay, sampled ten times a second.", (one) => one);
  }

  #startProbe(): Timer {
    let lastMs = this.clock.monotonicMs();
    return repeat(this.clock, PROBE_INTERVAL_MS, () => lastMs = this.#delays.recordSince(lastMs + PROBE_INTERVAL_MS));
  }
}
