/**
 * Pushes metrics, spans and the metrics of clients to an OpenTelemetry collector. Nothing waits for the collector, and
 * what does not fit into the queues is dropped. Loaded only if it is configured.
 */

import { type Clock, finishesWithin, repeat, type Timer, yieldToEventLoop } from "../../clock.ts";
import type { Logger } from "../logger.ts";
import { chunkMetrics, type Metric, metricsBy, type MetricSource } from "../metric.ts";
import { type Attributes, encodeMetric, encodeSpans, type Span, withAttributes } from "./otlp_encoding.ts";
import { OtlpSender } from "./otlp_sender.ts";
import type { OtlpSettings } from "./otlp_settings.ts";

const ENCODED_AT_ONCE = 512;
/** A request is sent when it has this size. Collectors take a few MiB. */
const REQUEST_BYTES = 1 << 20;
const MAX_QUEUED_BYTES = 16 << 20;
const MAX_QUEUED_PUSHES = 4096;
/** How long a stopping process waits for its last export. */
const LAST_EXPORT_MS = 1000;

export interface OtlpExporterOptions {
  readonly settings: OtlpSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Describes this process. The settings take precedence. */
  readonly resource: Attributes;
  readonly source: MetricSource;
}

/** The exporter of a process. */
export class OtlpExporter {
  /** The fraction of requests that should get a span. */
  readonly sampleRatio: number;
  readonly #resource: Attributes;
  readonly #startMs: number;
  readonly #senders: Record<"metrics" | "traces" | "client_metrics", OtlpSender | null>;
  readonly #dropped = { traces: 0, client_metrics: 0 };
  readonly #spans: Span[] = [];
  readonly #pushes: Uint8Array[] = [];
  #queuedBytes = 0;
  #forwarding: Promise<void> | null = null;
  #timers: Timer[] = [];

  constructor(private readonly options: OtlpExporterOptions) {
    const { settings: { metrics, traces, resource, sampleRatio }, clock, logger } = options;
    this.sampleRatio = traces === null ? 0 : sampleRatio;
    this.#resource = { ...options.resource, ...resource };
    this.#startMs = clock.wallMs();
    this.#senders = {
      metrics: metrics && new OtlpSender(metrics, logger),
      traces: traces && new OtlpSender(traces, logger),
      client_metrics: metrics && new OtlpSender(metrics, logger),
    };
  }

  /** Whether metrics have somewhere to go. */
  get takesMetrics(): boolean {
    return this.#senders.metrics !== null;
  }

  start(): void {
    const { clock, settings } = this.options;
    this.#timers = [
      repeat(clock, settings.metricIntervalMs, () => this.#sendMetrics()),
      repeat(clock, settings.spanDelayMs, () => this.#sendSpans()),
    ];
  }

  /** Sends what is left, if the collector takes it quickly. */
  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    const last = Promise.all([this.#sendMetrics(), this.#sendSpans(), this.#forwarding]);
    await finishesWithin(this.options.clock, LAST_EXPORT_MS, last);
    for (const sender of Object.values(this.#senders)) sender?.close();
  }

  /** Queues a span. `describe` is called only if there is room. */
  addSpan(describe: () => Span): void {
    if (this.#spans.length < this.options.settings.maxQueuedSpans) this.#spans.push(describe());
    else this.#dropped.traces++;
  }

  /** Queues a client's `MetricsData` with attributes that identify the client. Returns false for malformed data. */
  forward(metricsData: Uint8Array, attributes: Attributes): boolean {
    if (this.#queuedBytes >= MAX_QUEUED_BYTES || this.#pushes.length >= MAX_QUEUED_PUSHES) {
      this.#dropped.client_metrics++;
      return true;
    }
    const request = withAttributes(metricsData, attributes);
    if (request === null) return false;
    this.#pushes.push(request);
    this.#queuedBytes += request.length;
    this.#forwarding ??= this.#sendPushes();
    return true;
  }

  *metrics(): Iterable<Metric> {
    yield metricsBy("signal", Object.entries(this.#senders))
      .counter("kaas_otlp_failures_total", "Failed OTLP requests.", ([, sender]) => sender?.failures ?? null);
    yield metricsBy("signal", Object.entries(this.#dropped))
      .counter(
        "kaas_otlp_dropped_total",
        "Spans and client metric pushes that were dropped because the queue was full.",
        ([, count]) => count,
      );
  }

  async #sendMetrics(): Promise<void> {
    const sender = this.#senders.metrics;
    if (sender === null) return;
    const parts: Uint8Array[] = [];
    for (const piece of chunkMetrics(this.options.source(), ENCODED_AT_ONCE)) {
      const isFull = parts.reduce((sum, { length }) => sum + length, 0) >= REQUEST_BYTES;
      if (isFull && !await sender.send(parts.splice(0))) return;
      parts.push(encodeMetric(this.#resource, piece, this.#startMs, this.options.clock.wallMs()));
      if (piece.labels.length > ENCODED_AT_ONCE / 4) await yieldToEventLoop();
    }
    await sender.send(parts);
  }

  async #sendSpans(): Promise<void> {
    for (const spans = this.#spans.splice(0); spans.length > 0;) {
      await this.#senders.traces?.send([encodeSpans(this.#resource, spans.splice(0, ENCODED_AT_ONCE))]);
    }
  }

  /** Sends each push separately, so that the collector's refusal of a push does not lose other pushes. */
  async #sendPushes(): Promise<void> {
    for (let push; (push = this.#pushes.shift()) !== undefined;) {
      await this.#senders.client_metrics?.send([push]);
      this.#queuedBytes -= push.length;
    }
    this.#forwarding = null;
  }
}
