/** The health checks and metrics of a standby. They need no authentication, and so must not reveal topic names. */

import { type HealthAddress, serveHealth } from "../../base/observability/health_server.ts";
import { LimitHits } from "../../base/observability/limit_hits.ts";
import { counter, gauge, type MetricSource } from "../../base/observability/metric.ts";
import { MetricExport } from "../../base/observability/metric_export.ts";
import type { Platform } from "../../volume/platform.ts";
import { Standby } from "./standby.ts";

/** The lag at which the standby is unhealthy; the same as in the alert `KaasStandbyBehind`. */
const BEHIND_MS = 5 * 60_000;

export type StandbyStatus =
  & Pick<Standby, "pointMs" | "currentMs" | "problem">
  & Partial<Pick<Standby, "progress" | "owner">>;

/** @throws {Error} if the address cannot be listened on */
export function serveStandbyHealth(
  { clock, logger }: Platform,
  status: () => StandbyStatus,
  address: HealthAddress,
  moreMetrics: MetricSource = () => [],
) {
  const lagMs = () => clock.monotonicMs() - status().currentMs;
  const verdict = (...found: (string | null | false)[]) => {
    const reasons = found.filter((reason) => typeof reason === "string");
    return { ok: reasons.length === 0, reasons };
  };
  const unready = () => status().pointMs === null && "the initial copy of the backup is not complete";
  const silent = () => status().owner?.state === "silent" && status().owner!.text;
  // Show only the first line, because the others contain topic names.
  const problem = () => status().problem?.split("\n")[0].replace(/:$/, "; the log has the details") ?? null;
  const metricExport = new MetricExport(clock, logger);
  const limitHits = new LimitHits(clock, logger);
  metricExport.add(() => limitHits.metrics(), moreMetrics);
  metricExport.add(function* () {
    const { pointMs, progress } = status();
    yield gauge(
      "kaas_standby_lag_seconds",
      "Time since the standby was last caught up with the object store.",
      lagMs() / 1000,
    );
    yield gauge(
      "kaas_standby_point_timestamp_seconds",
      "Time of the last change that the standby has.",
      pointMs && pointMs / 1000,
    );
    yield counter(
      "kaas_standby_segment_bytes_total",
      "Bytes of segments that were downloaded or found present.",
      progress?.done ?? 0,
    );
  });
  return serveHealth(address, {
    livez: () => verdict(),
    readyz: () => verdict(unready()),
    healthz: () =>
      verdict(
        unready(),
        problem(),
        silent(),
        lagMs() > BEHIND_MS && `${Math.round(lagMs() / 1000)} s behind the object store`,
      ),
    details: () => ({ pointMs: status().pointMs, lagMs: Math.round(lagMs()), cluster: status().owner?.state }),
  }, {
    access: () => Promise.resolve("allowed"),
    metrics: () => metricExport.metrics(),
    reportLimit: limitHits.report,
  });
}
