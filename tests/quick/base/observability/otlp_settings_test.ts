import assert from "node:assert/strict";
import { otlpSettingsOf } from "../../../../lib/base/observability/otlp/otlp_settings.ts";

Deno.test("OTEL variables choose the URLs and the sample ratio, and invalid ones are named", () => {
  const base = { EXPORTER_OTLP_ENDPOINT: "http://c/x/" };
  const metrics = "http://c/x/v1/metrics";
  const traces = "http://c/x/v1/traces";
  const cases: [Record<string, string>, unknown[] | null, string?][] = [
    [{ SERVICE_NAME: "x", EXPORTER_OTLP_ENDPOINT: "" }, null],
    [{ ...base, SDK_DISABLED: "TRUE" }, null],
    [base, [metrics, traces, 0.01]],
    [{ METRICS_EXPORTER: "otlp" }, ["http://localhost:4318/v1/metrics", undefined, 0.01]],
    [{ ...base, METRICS_EXPORTER: "none", EXPORTER_OTLP_TRACES_ENDPOINT: "https://d" }, [undefined, "https://d", 0.01]],
    [{ ...base, TRACES_SAMPLER: "parentbased_always_off" }, [metrics, traces, 0]],
    [{ ...base, TRACES_SAMPLER: "traceidratio", TRACES_SAMPLER_ARG: "0.5" }, [metrics, traces, 0.5]],
    [{ ...base, TRACES_SAMPLER_ARG: "2" }, [metrics, traces, 0.01], "OTEL_TRACES_SAMPLER_ARG"],
    [{ ...base, EXPORTER_OTLP_HEADERS: "a b=c" }, [metrics, traces, 0.01], "OTEL_EXPORTER_OTLP_HEADERS"],
    [{ ...base, EXPORTER_OTLP_PROTOCOL: "grpc" }, null, "OTEL_EXPORTER_OTLP_PROTOCOL"],
  ];
  for (const [variables, expected, invalid] of cases) {
    let named: unknown;
    const environment = Object.fromEntries(Object.entries(variables).map(([name, value]) => [`OTEL_${name}`, value]));
    const settings = otlpSettingsOf(environment, { warn: (_, fields) => named = fields?.variable });
    assert.deepEqual(settings && [settings.metrics?.url, settings.traces?.url, settings.sampleRatio], expected);
    assert.equal(named, invalid);
  }
});
