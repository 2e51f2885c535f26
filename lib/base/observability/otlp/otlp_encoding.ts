/** Encodes OTLP export requests. Requests of one signal can be concatenated into one. */

import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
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

// The numbers of the fields of OTLP 1 that kaas writes. Both signals have the same envelope, in which a client's data
// stays opaque.
const REQUEST = { origins: 1 };
const ORIGIN = { resource: 1, scopes: 2, schemaUrl: 3 };
const RESOURCE = { attributes: 1 };
const ATTRIBUTE = { key: 1, value: 2 };
const VALUE = { text: 1, integer: 3 };
const SCOPED = { scope: 1, items: 2 };
const SCOPE = { name: 1 };
const METRIC = { name: 1, help: 2, gauge: 5, untyped: 5, counter: 7, histogram: 9 };
const DATA = { points: 1, temporality: 2, isMonotonic: 3 };
const POINT = { start: 2, time: 3 };
const NUMBER_POINT = { value: 4, labels: 7 };
const HISTOGRAM_POINT = { count: 4, sum: 5, counts: 6, bounds: 7, labels: 9 };
const SPAN = { traceId: 1, spanId: 2, name: 5, kind: 6, start: 7, end: 8, attributes: 9, status: 15 };
const STATUS = { code: 3 };

const CUMULATIVE = 2;
const KIND_SERVER = 2;
const STATUS_ERROR = 2;
/** A client's push may have this many different resources. Each one gets a copy of the broker's attributes. */
const MAX_RESOURCES = 100;

/** The envelope of a Java client's push has three fields for each metric. */
const MAX_FIELDS = 50_000;

const { Bit64, LengthDelimited, Varint } = WireType;

class Writer extends BinaryWriter {
  message(field: number, fill: () => unknown): this {
    this.tag(field, LengthDelimited).fork();
    fill();
    return this.join();
  }

  text(field: number, text: string): this {
    return this.tag(field, LengthDelimited).string(text.toWellFormed());
  }

  time(field: number, ms: number): this {
    return this.tag(field, Bit64).fixed64(BigInt(Math.round(ms * 1000)) * 1000n);
  }

  attributes(field: number, attributes: Attributes): this {
    for (const [key, value] of Object.entries(attributes)) {
      const writeValue = () =>
        typeof value === "string"
          ? this.text(VALUE.text, value)
          : this.tag(VALUE.integer, Varint).int64(Math.trunc(value));
      this.message(field, () => this.text(ATTRIBUTE.key, key).message(ATTRIBUTE.value, writeValue));
    }
    return this;
  }

  /** Writes fields that are encoded already. */
  copies(field: number, contents: readonly Uint8Array[]): this {
    for (const content of contents) this.tag(field, LengthDelimited).bytes(content);
    return this;
  }
}

/** A part of a client's push. The fields are encoded. */
interface Origin {
  readonly attributes: readonly { readonly key: string; readonly content: Uint8Array }[];
  readonly scopes: readonly Uint8Array[];
  readonly schemaUrls: readonly Uint8Array[];
}

/** Encodes a metric that has been counted from `startMs` to `nowMs`. */
export function encodeMetric(resource: Attributes, metric: Metric, startMs: number, nowMs: number): Uint8Array {
  if (metric.values.every((value) => value === null)) return new Uint8Array(0);
  const { name, help, type } = metric;
  return requestOf(
    resource,
    [metric],
    (out) =>
      out.text(METRIC.name, name).text(METRIC.help, help).message(METRIC[type], () => {
        metric.values.forEach((value, at) => {
          if (value === null) return;
          const labels = metric.labels[at].pairs;
          out.message(
            DATA.points,
            () => writePoint(out.time(POINT.start, startMs).time(POINT.time, nowMs), value, labels),
          );
        });
        if (type === "counter" || type === "histogram") out.tag(DATA.temporality, Varint).int32(CUMULATIVE);
        if (type === "counter") out.tag(DATA.isMonotonic, Varint).bool(true);
      }),
  );
}

function writePoint(out: Writer, value: NonNullable<Metric["values"][number]>, labels: Attributes): Writer {
  if (typeof value === "number") {
    return out.tag(NUMBER_POINT.value, Bit64).double(value).attributes(NUMBER_POINT.labels, labels);
  }
  const counts = value.cumulativeCounts().map((count, bucket, all) => count - (all[bucket - 1] ?? 0));
  return out.tag(HISTOGRAM_POINT.count, Bit64).fixed64(value.count)
    .tag(HISTOGRAM_POINT.sum, Bit64).double(value.sumMs / 1000)
    .message(HISTOGRAM_POINT.counts, () => counts.forEach((count) => out.fixed64(count)))
    .message(HISTOGRAM_POINT.bounds, () => HISTOGRAM_BOUNDS_MS.forEach((ms) => out.double(ms / 1000)))
    .attributes(HISTOGRAM_POINT.labels, labels);
}

/** Encodes spans, each as a trace of its own. */
export function encodeSpans(resource: Attributes, served: readonly Span[]): Uint8Array {
  return requestOf(resource, served, (out, { name, startMs, endMs, attributes, failed }) => {
    out.copies(SPAN.traceId, [crypto.getRandomValues(new Uint8Array(16))])
      .copies(SPAN.spanId, [crypto.getRandomValues(new Uint8Array(8))])
      .text(SPAN.name, name)
      .tag(SPAN.kind, Varint).int32(KIND_SERVER)
      .time(SPAN.start, startMs)
      .time(SPAN.end, endMs)
      .attributes(SPAN.attributes, attributes);
    if (failed) out.message(SPAN.status, () => out.tag(STATUS.code, Varint).int32(STATUS_ERROR));
  });
}

function requestOf<Item>(resource: Attributes, items: readonly Item[], write: (out: Writer, item: Item) => unknown) {
  const out = new Writer();
  const writeScoped = () => {
    out.message(SCOPED.scope, () => out.text(SCOPE.name, "kaas"));
    for (const item of items) out.message(SCOPED.items, () => write(out, item));
  };
  return out.message(REQUEST.origins, () => {
    out.message(ORIGIN.resource, () => out.attributes(RESOURCE.attributes, resource));
    out.message(ORIGIN.scopes, writeScoped);
  }).finish();
}

/** Returns a client's metrics with `attributes`, which replace its own of the same name; null if they are malformed. */
export function withAttributes(metricsData: Uint8Array, attributes: Attributes): Uint8Array | null {
  let sent: Origin[];
  try {
    sent = originsIn(metricsData);
  } catch {
    return null;
  }
  // The Java client repeats its resource for each metric.
  const byResource = Map.groupBy(
    sent.filter(({ scopes }) => scopes.length > 0),
    ({ attributes, schemaUrls }) =>
      [schemaUrls, attributes.map(({ content }) => content)].map((all) => all.map((one) => one.toBase64())).join(" "),
  );
  if (byResource.size > MAX_RESOURCES) return null;
  // Drop the attributes with which a client could make its series look like the broker's.
  const isReserved = (key: string) => Object.hasOwn(attributes, key) || /^(service|kaas)[._]/.test(key);
  const out = new Writer();
  for (const same of byResource.values()) {
    const own = same[0].attributes.filter(({ key }) => !isReserved(key)).map(({ content }) => content);
    out.message(REQUEST.origins, () => {
      out.message(
        ORIGIN.resource,
        () => out.copies(RESOURCE.attributes, own).attributes(RESOURCE.attributes, attributes),
      );
      out.copies(ORIGIN.scopes, same.flatMap(({ scopes }) => scopes)).copies(ORIGIN.schemaUrl, same[0].schemaUrls);
    });
  }
  return out.finish();
}

/** @throws if the push is malformed, or has too many fields */
function originsIn(request: Uint8Array): Origin[] {
  // A megabyte of empty fields compresses to nothing, and would stall the event loop.
  let fieldsLeft = MAX_FIELDS;
  /** Returns a function that gives the contents of a length-delimited field. */
  const parse = (message: Uint8Array): (field: number) => Uint8Array[] => {
    const contents = new Map<number, Uint8Array[]>();
    for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
      const [field, type] = reader.tag();
      if (fieldsLeft-- === 0 || type === WireType.StartGroup) throw new RangeError("not the envelope of OTLP");
      if (type !== LengthDelimited) reader.skip(type);
      else (contents.get(field) ?? contents.set(field, []).get(field)!).push(reader.bytes());
    }
    return (field) => contents.get(field) ?? [];
  };
  // Of a repeated key, a receiver takes the last.
  const keyOf = (attribute: Uint8Array) => new TextDecoder().decode(parse(attribute)(ATTRIBUTE.key).at(-1));
  return parse(request)(REQUEST.origins).map(parse).map((origin) => ({
    attributes: origin(ORIGIN.resource).flatMap((resource) => parse(resource)(RESOURCE.attributes))
      .map((content) => ({ key: keyOf(content), content })),
    scopes: origin(ORIGIN.scopes),
    schemaUrls: origin(ORIGIN.schemaUrl),
  }));
}
