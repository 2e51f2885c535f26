/** Encodes OTLP export requests. Requests of one signal can be concatenated into one. */

import protobuf from "protobufjs";
import type { Metric } from "../metric.ts";
import { HISTOGRAM_BOUNDS_MS } from "../timings.ts";

export type Attributes = Readonly<Record<string, string | number>>;

/** A request that this process has served. Times are wall-clock ms. */
export interface Span {
  readonly name: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: Attributes;
  readonly failed: boolean;
}

/** The fields of OTLP 1 that kaas writes. Both signals have the same envelope, in which a client's data stays opaque. */
const { root } = protobuf.parse(`
  syntax = "proto3";
  message Request { repeated Origin origins = 1; }
  message Origin { Resource resource = 1; repeated bytes scopes = 2; string schemaUrl = 3; }
  message Resource { repeated Attribute attributes = 1; }
  message Attribute { string key = 1; bytes value = 2; }
  message Value { oneof kind { string text = 1; int64 integer = 3; } }
  message Scope { string name = 1; }

  message Metrics { Scope scope = 1; repeated Metric metrics = 2; }
  message Metric { string name = 1; string help = 2; Numbers gauge = 5; Numbers sum = 7; Histogram histogram = 9; }
  message Numbers { repeated NumberPoint points = 1; int32 temporality = 2; bool isMonotonic = 3; }
  message NumberPoint { fixed64 start = 2; fixed64 time = 3; optional double value = 4; repeated Attribute labels = 7; }
  message Histogram { repeated HistogramPoint points = 1; int32 temporality = 2; }
  message HistogramPoint {
    fixed64 start = 2; fixed64 time = 3; fixed64 count = 4; optional double sum = 5;
    repeated fixed64 counts = 6; repeated double bounds = 7; repeated Attribute labels = 9;
  }

  message Spans { Scope scope = 1; repeated Span spans = 2; }
  message Span {
    bytes traceId = 1; bytes spanId = 2; string name = 5; int32 kind = 6; fixed64 start = 7; fixed64 end = 8;
    repeated Attribute attributes = 9; Status status = 15;
  }
  message Status { int32 code = 3; }
`);
const [Request, Value, Metrics, Spans] = ["Request", "Value", "Metrics", "Spans"].map((name) => root.lookupType(name));

const CUMULATIVE = 2;
const KIND_SERVER = 2;
const STATUS_ERROR = 2;
const scope = { name: "kaas" };
const bounds = HISTOGRAM_BOUNDS_MS.map((ms) => ms / 1000);
/** A client's push may have this many different resources. Each one gets a copy of the broker's attributes. */
const MAX_RESOURCES = 100;

/** The envelope of a Java client's push has three fields for each metric. */
const MAX_FIELDS = 50_000;

/** Counts fields. A megabyte of empty fields compresses to nothing, and would stall the event loop. */
class BoundedReader extends protobuf.Reader {
  #left = MAX_FIELDS;

  override tag(): number {
    if (this.#left-- === 0) throw new RangeError("too many fields");
    return super.tag();
  }
}

interface Origin {
  readonly resource: { readonly attributes: { key: string; value: Uint8Array }[] } | null;
  readonly scopes: Uint8Array[];
  readonly schemaUrl: string;
}

/** Encodes a metric that has been counted from `startMs` to `nowMs`. */
export function encodeMetric(resource: Attributes, metric: Metric, startMs: number, nowMs: number): Uint8Array {
  const start = nanosOf(startMs);
  const time = nanosOf(nowMs);
  const points = metric.values.flatMap((value, at): object | [] => {
    if (value === null) return [];
    const labels = attributesOf(metric.labels[at].pairs);
    if (typeof value === "number") return { start, time, labels, value };
    const counts = value.cumulativeCounts().map((count, bucket, all) => count - (all[bucket - 1] ?? 0));
    return { start, time, labels, counts, bounds, count: value.count, sum: value.sumMs / 1000 };
  });
  if (points.length === 0) return new Uint8Array(0);
  const { name, help, type } = metric;
  const data = type === "histogram"
    ? { histogram: { points, temporality: CUMULATIVE } }
    : type === "counter"
    ? { sum: { points, temporality: CUMULATIVE, isMonotonic: true } }
    : { gauge: { points } };
  return requestOf(resource, Metrics.encode({ scope, metrics: [{ name, help, ...data }] }).finish());
}

/** Encodes spans, each as a trace of its own. */
export function encodeSpans(resource: Attributes, served: readonly Span[]): Uint8Array {
  const spans = served.map(({ name, startMs, endMs, attributes, failed }) => ({
    traceId: crypto.getRandomValues(new Uint8Array(16)),
    spanId: crypto.getRandomValues(new Uint8Array(8)),
    name,
    kind: KIND_SERVER,
    start: nanosOf(startMs),
    end: nanosOf(endMs),
    attributes: attributesOf(attributes),
    status: failed ? { code: STATUS_ERROR } : null,
  }));
  return requestOf(resource, Spans.encode({ scope, spans }).finish());
}

/** Returns a client's metrics with `attributes`, which replace its own of the same name; null if they are malformed. */
export function withAttributes(metricsData: Uint8Array, attributes: Attributes): Uint8Array | null {
  let sent: Origin[];
  try {
    sent = (Request.decode(new BoundedReader(metricsData)) as unknown as { origins: Origin[] }).origins;
  } catch {
    return null;
  }
  // The Java client repeats its resource for each metric.
  const byResource = Map.groupBy(
    sent.filter(({ scopes }) => scopes.length > 0),
    ({ resource, schemaUrl }) =>
      `${schemaUrl} ${resource?.attributes.map(({ key, value }) => `${key}=${new Uint8Array(value).toBase64()}`)}`,
  );
  if (byResource.size > MAX_RESOURCES) return null;
  // Drop the attributes with which a client could make its series look like the broker's.
  const isReserved = (key: string) => Object.hasOwn(attributes, key) || /^(service|kaas)[._]/.test(key);
  const origins = Array.from(byResource.values(), (same): Origin => {
    const own = same[0].resource?.attributes.filter(({ key }) => !isReserved(key)) ?? [];
    return {
      resource: { attributes: own.concat(attributesOf(attributes)) },
      scopes: same.flatMap(({ scopes }) => scopes),
      schemaUrl: same[0].schemaUrl,
    };
  });
  return Request.encode({ origins }).finish();
}

function requestOf(resource: Attributes, data: Uint8Array): Uint8Array {
  return Request.encode({ origins: [{ resource: { attributes: attributesOf(resource) }, scopes: [data] }] }).finish();
}

function attributesOf(attributes: Attributes): { key: string; value: Uint8Array }[] {
  return Object.entries(attributes).map(([key, value]) => ({
    key,
    value: Value.encode(typeof value === "number" ? { integer: value } : { text: value.toWellFormed() }).finish(),
  }));
}

function nanosOf(ms: number): { low: number; high: number } {
  const nanos = BigInt(Math.round(ms * 1000)) * 1000n;
  return { low: Number(nanos & 0xffff_ffffn), high: Number(nanos >> 32n) };
}
