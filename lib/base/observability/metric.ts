/**
 * Metrics as plain data. Nothing is registered: the parts of a process keep ordinary counters, and a source turns them
 * into metrics when they are read.
 */

import type { Timings } from "./timings.ts";

/** The labels of a series. Many metrics can share one instance. */
export class Labels {
  /** As in Prometheus's text format, with braces; empty if there are none. */
  readonly text: string;

  constructor(readonly pairs: Readonly<Record<string, string | number>>) {
    const quoted = Object.entries(pairs).map(([name, value]) =>
      `${name}="${String(value).replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n")}"`
    );
    this.text = quoted.length === 0 ? "" : `{${quoted.join()}}`;
  }
}

interface Series<Type, Value> {
  readonly name: string;
  readonly help: string;
  readonly type: Type;
  readonly labels: readonly Labels[];
  /** One value for each entry of `labels`. */
  readonly values: readonly Value[];
}

/** A series whose value is null is left out. `untyped` suits established names that break the rules for gauges. */
export type NumberMetric = Series<"counter" | "gauge" | "untyped", number | null>;
/** Exported in seconds. */
export type HistogramMetric = Series<"histogram", Timings>;
export type Metric = NumberMetric | HistogramMetric;

/** Returns the present metrics from memory. Other work may run between two of them. */
export type MetricSource = () => Iterable<Metric>;

/** Returns builders of metrics that have one series for each row. */
export function metricBuilders<Row>(all: Iterable<Row>, labelsOf: (row: Row) => Labels | Labels["pairs"]) {
  const rows = [...all];
  const labels = rows.map(labelsOf).map((one) => one instanceof Labels ? one : new Labels(one));
  const numbers =
    (type: NumberMetric["type"]) => (name: string, help: string, valueOf: (row: Row) => number | null): Metric => ({
      name,
      help,
      type,
      labels,
      values: rows.map(valueOf),
    });
  return {
    counter: numbers("counter"),
    gauge: numbers("gauge"),
    untyped: numbers("untyped"),
    histogram(name: string, help: string, timingsOf: (row: Row) => Timings): Metric {
      return { name, help, type: "histogram", labels, values: rows.map(timingsOf) };
    },
  };
}

const unlabeled = [new Labels({})];

/** Returns a gauge without labels. */
export function gauge(name: string, help: string, value: number | null): Metric {
  return { name, help, type: "gauge", labels: unlabeled, values: [value] };
}

/** Returns a counter without labels. Its name must end in `_total`. */
export function counter(name: string, help: string, value: number): Metric {
  return { name, help, type: "counter", labels: unlabeled, values: [value] };
}

/** Returns builders of metrics whose one label has the keys of a map as its values. */
export function metricsBy<Value>(label: string, entries: Iterable<readonly [string, Value]>) {
  return metricBuilders(entries, ([key]) => ({ [label]: key }));
}

/** Cuts metrics into pieces of at most `size` series, so that no step of an export takes long. */
export function* chunkMetrics(metrics: Iterable<Metric>, size: number): Iterable<Metric> {
  for (const metric of metrics) {
    const { labels, values } = metric;
    for (let at = 0; at < labels.length; at += size) {
      yield { ...metric, labels: labels.slice(at, at + size), values: values.slice(at, at + size) } as Metric;
    }
  }
}
