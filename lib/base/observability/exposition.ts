/** Writes metrics in the text formats of Prometheus and OpenMetrics. Streaming lets other work run meanwhile. */

import { yieldToEventLoop } from "../clock.ts";
import { chunkMetrics, type HistogramMetric, Labels, type Metric, metricsBy, type NumberMetric } from "./metric.ts";
import { HISTOGRAM_BOUNDS_MS } from "./timings.ts";

const SERIES_AT_ONCE = 1000;
const CHUNK_CHARACTERS = 256 * 1024;
const OPEN_METRICS = "application/openmetrics-text";
/** OpenMetrics wants a decimal point in every bound, which all of these have. */
const BOUNDS = [...HISTOGRAM_BOUNDS_MS.map((ms) => ms / 1000), "+Inf"];

/** The lines of each metric, by its `HELP` and `TYPE` lines. */
export type MetricTexts = Map<string, string>;

/** Returns the metrics of a broker's other workers; null for a worker that does not answer. */
export type WorkerMetrics = (isOpenMetrics: boolean) => Promise<readonly (MetricTexts | null)[]>;

/** Returns the response to a scrape with this `Accept` header. */
export function metricsResponse(metrics: Iterable<Metric>, accept: string | null, others?: WorkerMetrics): Response {
  const isOpenMetrics = accept?.includes(OPEN_METRICS) === true;
  const type = isOpenMetrics ? `${OPEN_METRICS}; version=1.0.0` : "text/plain; version=0.0.4";
  const headers = { "content-type": `${type}; charset=utf-8`, "cache-control": "no-store" };
  const chunks = others ? mergedChunks(metrics, isOpenMetrics, others) : chunksOf(metrics, isOpenMetrics);
  return new Response(ReadableStream.from(chunks), { headers });
}

/** Returns a worker's metrics, with the label `worker` on all but those of the process. */
export async function metricTexts(
  metrics: Iterable<Metric>,
  isOpenMetrics: boolean,
  worker: number,
): Promise<MetricTexts> {
  const texts: MetricTexts = new Map();
  const labeled = (_: string, name: string, next: string) => `${name}{worker="${worker}"${next === "{" ? "," : "} "}`;
  for (const piece of chunkMetrics(metrics, SERIES_AT_ONCE)) {
    const head = headOf(piece, isOpenMetrics);
    // The flag m would also match after a carriage return, which a label may contain.
    texts.set(head, (texts.get(head) ?? "") + linesOf(piece).replace(/((?:^|\n)(?!process_)\w+)([{ ])/g, labeled));
    if (piece.labels.length === SERIES_AT_ONCE) await yieldToEventLoop();
  }
  return texts;
}

/** Both formats require the series of a metric to be contiguous. */
async function* mergedChunks(metrics: Iterable<Metric>, isOpenMetrics: boolean, others: WorkerMetrics) {
  const all = (await Promise.all([metricTexts(metrics, isOpenMetrics, 0), others(isOpenMetrics)])).flat();
  const encoder = new TextEncoder();
  const answered = metricsBy("worker", all.map((texts, worker) => [String(worker), texts !== null] as const))
    .gauge("kaas_worker_up", "Whether this scrape has the metrics of a worker.", ([, isUp]) => Number(isUp));
  yield encoder.encode(headOf(answered, isOpenMetrics) + linesOf(answered));
  for (const head of new Set(all.flatMap((texts) => [...texts?.keys() ?? []]))) {
    yield encoder.encode(head + all.map((texts) => texts?.get(head) ?? "").join(""));
  }
  if (isOpenMetrics) yield encoder.encode("# EOF\n");
}

async function* chunksOf(metrics: Iterable<Metric>, isOpenMetrics: boolean): AsyncIterable<Uint8Array> {
  const encoder = new TextEncoder();
  let text = "";
  let name = "";
  for (const piece of chunkMetrics(metrics, SERIES_AT_ONCE)) {
    if (piece.name !== name) text += headOf(piece, isOpenMetrics);
    name = piece.name;
    text += linesOf(piece);
    if (text.length < CHUNK_CHARACTERS) continue;
    yield encoder.encode(text);
    text = "";
    await yieldToEventLoop();
  }
  yield encoder.encode(isOpenMetrics ? `${text}# EOF\n` : text);
}

function headOf({ name, help, type }: Metric, isOpenMetrics: boolean): string {
  const family = isOpenMetrics && type === "counter" ? name.replace(/_total$/, "") : name;
  return `# HELP ${family} ${help}\n# TYPE ${family} ${isOpenMetrics && type === "untyped" ? "unknown" : type}\n`;
}

function linesOf(metric: Metric): string {
  return metric.type === "histogram" ? histogramLines(metric) : numberLines(metric);
}

function numberLines({ name, labels, values }: NumberMetric): string {
  let text = "";
  for (let at = 0; at < values.length; at++) {
    if (values[at] !== null) text += `${name}${labels[at].text} ${values[at]}\n`;
  }
  return text;
}

function histogramLines({ name, labels, values }: HistogramMetric): string {
  return values.flatMap((timings, at) => [
    ...timings.cumulativeCounts().map((count, bucket) =>
      `${name}_bucket${new Labels({ ...labels[at].pairs, le: BOUNDS[bucket] }).text} ${count}\n`
    ),
    `${name}_sum${labels[at].text} ${timings.sumMs / 1000}\n`,
    `${name}_count${labels[at].text} ${timings.count}\n`,
  ]).join("");
}
