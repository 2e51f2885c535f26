/**
 * Reads the standard `OTEL_*` variables. As the specification asks, an invalid value is reported and ignored: platforms
 * set these variables for all their workloads, and that must not keep a broker from starting.
 */
import type { Logger } from "../logger.ts";

/** Where and how one signal is sent. */
export interface OtlpTarget {
  readonly url: string;
  readonly headers: Headers;
  readonly timeoutMs: number;
  readonly compresses: boolean;
  /** Paths of PEM files. */
  readonly tls: { readonly ca?: string; readonly certificate?: string; readonly key?: string };
}

/** At least one of the targets is set. */
export interface OtlpSettings {
  readonly metrics: OtlpTarget | null;
  readonly traces: OtlpTarget | null;
  readonly resource: Readonly<Record<string, string>>;
  readonly metricIntervalMs: number;
  /** The fraction of requests that get a span. */
  readonly sampleRatio: number;
  readonly spanDelayMs: number;
  readonly maxQueuedSpans: number;
}

/** The specification's default, a span for every request, is too much for a broker. */
const DEFAULT_SAMPLE_RATIO = 0.01;

/** Returns the settings, or null if nothing is to be exported. No value is logged, since it may be a secret. */
export function otlpSettingsOf(
  environment: Readonly<Record<string, string | undefined>>,
  logger: Pick<Logger, "warn">,
): OtlpSettings | null {
  const read: Read = (name, { expected, parse }) => {
    const text = environment[`OTEL_${name}`]?.trim();
    if (!text) return undefined;
    try {
      const value = parse(text);
      if (value !== null) return value;
    } catch {
      // Reported below.
    }
    logger.warn("ignoring an invalid OpenTelemetry variable", { variable: `OTEL_${name}`, expected });
    return null;
  };
  if (read("SDK_DISABLED", word("true", "false")) === "true") return null;
  const metrics = targetOf("METRICS", read);
  const traces = targetOf("TRACES", read);
  if (metrics === null && traces === null) return null;
  const resource = read("RESOURCE_ATTRIBUTES", PAIRS);
  const samplers = ["always_on", "always_off", "traceidratio"].flatMap((name) => [name, `parentbased_${name}`]);
  const sampler = read("TRACES_SAMPLER", word(...samplers));
  return {
    metrics,
    traces,
    resource: { ...resource, "service.name": read("SERVICE_NAME", TEXT) ?? resource?.["service.name"] ?? "kaas" },
    metricIntervalMs: read("METRIC_EXPORT_INTERVAL", COUNT) ?? 60_000,
    sampleRatio: sampler?.includes("always")
      ? Number(sampler.endsWith("_on"))
      : read("TRACES_SAMPLER_ARG", RATIO) ?? (sampler ? 1 : DEFAULT_SAMPLE_RATIO),
    spanDelayMs: read("BSP_SCHEDULE_DELAY", COUNT) ?? 5000,
    maxQueuedSpans: read("BSP_MAX_QUEUE_SIZE", COUNT) ?? 2048,
  };
}

function targetOf(signal: "METRICS" | "TRACES", read: Read): OtlpTarget | null {
  const exporter = read(`${signal}_EXPORTER`, word("otlp", "none"));
  if (exporter === null || exporter === "none") return null;
  const base = read("EXPORTER_OTLP_ENDPOINT", ADDRESS) ?? (exporter && "http://localhost:4318");
  const url = read(`EXPORTER_OTLP_${signal}_ENDPOINT`, ADDRESS) ??
    base?.replace(/\/?$/, `/v1/${signal.toLowerCase()}`);
  const option: Read = (name, form) => {
    const own = read(`EXPORTER_OTLP_${signal}_${name}`, form);
    return own === undefined ? read(`EXPORTER_OTLP_${name}`, form) : own;
  };
  if (url === undefined || option("PROTOCOL", word("http/protobuf")) === null) return null;
  const [ca, certificate, key] = ["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"]
    .map((name) => option(name, TEXT) ?? undefined);
  return {
    url,
    headers: option("HEADERS", { ...PAIRS, parse: (text) => new Headers(pairsOf(text)) }) ?? new Headers(),
    timeoutMs: option("TIMEOUT", COUNT) ?? 10_000,
    compresses: option("COMPRESSION", word("gzip", "none")) === "gzip",
    tls: { ca, certificate, key },
  };
}

/** Returns the value of `OTEL_<name>`: undefined if it is not set, null if it is invalid. */
type Read = <T>(name: string, form: Form<T>) => T | null | undefined;

interface Form<T> {
  readonly expected: string;
  /** Throws or returns null if the text is invalid. */
  parse(text: string): T | null;
}

const TEXT: Form<string> = { expected: "text", parse: (text) => text };
const PAIRS = { expected: "NAME=VALUE,NAME=VALUE", parse: pairsOf };
const COUNT: Form<number> = {
  expected: "a positive integer",
  parse: (text) => /^[1-9]\d{0,8}$/.test(text) ? Number(text) : null,
};
const RATIO: Form<number> = {
  expected: "a number from 0 to 1",
  parse: (text) => Number(text) >= 0 && Number(text) <= 1 ? Number(text) : null,
};
const ADDRESS: Form<string> = {
  expected: "an http or https URL without a password",
  parse: (text) => /^https?:\/\//.test(text) && new URL(text).password === "" ? text : null,
};

function word(...words: string[]): Form<string> {
  return { expected: words.join(" or "), parse: (text) => words.find((one) => one === text.toLowerCase()) ?? null };
}

function pairsOf(text: string): Record<string, string> {
  return Object.fromEntries(
    text.split(",").filter((pair) => pair.trim() !== "").map((pair) => {
      const at = pair.indexOf("=");
      if (at < 1) throw new SyntaxError("not a pair");
      return [pair.slice(0, at), pair.slice(at + 1)].map((part) => decodeURIComponent(part.trim()));
    }),
  );
}
