/** Collects the metrics of a process, for scrapes and for OTLP. */

import type { Clock } from "../clock.ts";
import type { Logger } from "./logger.ts";
import type { Metric, MetricSource } from "./metric.ts";
import type { OtlpExporter } from "./otlp/otlp_exporter.ts";
import type { OtlpSettings } from "./otlp/otlp_settings.ts";
import { ProcessMetrics } from "./process_metrics.ts";

/** The parts of a process add their sources as they start. */
export class MetricExport {
  /** Set by {@link push}. */
  otlp: OtlpExporter | null = null;
  readonly #process: ProcessMetrics;
  readonly #sources: MetricSource[] = [() => this.#process.metrics(), () => this.otlp?.metrics() ?? []];

  constructor(private readonly clock: Clock, private readonly logger: Logger, isMainThread = true) {
    this.#process = new ProcessMetrics(clock, isMainThread);
  }

  add(...sources: MetricSource[]): void {
    this.#sources.push(...sources);
  }

  /** Reads all sources. */
  *metrics(): Iterable<Metric> {
    for (const source of this.#sources) yield* source();
  }

  /** Starts the OTLP export, if there are settings for it. `instance` names this process. */
  async push(settings: OtlpSettings | null | undefined, clusterId: string, instance: string): Promise<void> {
    if (!settings) return;
    const { OtlpExporter } = await import("./otlp/otlp_exporter.ts");
    const { clock, logger } = this;
    const resource = { "service.instance.id": instance, "kaas.cluster.id": clusterId };
    this.otlp = new OtlpExporter({ settings, clock, logger, resource, source: () => this.metrics() });
    this.otlp.start();
  }

  async stop(): Promise<void> {
    this.#process.stop();
    await this.otlp?.stop();
  }
}
