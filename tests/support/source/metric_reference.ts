/**
 * The reference of metrics. No single process has them all, so names, types and descriptions are read from the source.
 * `tests/clients/metrics/prometheus_test.ts` compares the result, with its labels, to what running processes serve.
 */

import { fromPlainText } from "./markdown.ts";
import { readSource, sourceFiles } from "./source_files.ts";

/** Labels are computed at runtime, so they are listed here. The first pattern that matches a metric's name applies. */
const labels: readonly (readonly [names: RegExp, labels: string])[] = [
  [/^kaas_(brokers|partitions)$/, "state"],
  [/^kaas_certificate/, "source, use"],
  [/^kaas_client_connections/, "software, version"],
  [/^kaas_limit_hits/, "setting, client"],
  [/^kaas_memory_client/, "pool, client"],
  [/^kaas_memory_pool/, "pool"],
  [/^kaas_metadata_refresh/, "library"],
  [/^kaas_metrics_omitted/, "kind"],
  [/^kaas_otlp/, "signal"],
  [/^kaas_partition_/, "cause"],
  [/^kaas_request_duration/, "request"],
  [/^kaas_share_records/, "outcome"],
  [/^kaas_takeover_step/, "step"],
  [/^kaas_throttled/, "user"],
  [/^kaas_volume_operation/, "folder, operation"],
  [/^kaas_(volume|wal)_/, "folder"],
  [/^kaas_worker_up/, "worker"],
  [/^kafka_broker_info/, "id, address"],
  [/^kafka_(cluster_partition|log|topic_partition)_/, "topic, partition"],
  [/^kafka_(server_brokertopicmetrics|topic_partitions)/, "topic"],
  [/_consumergroup_members$/, "consumergroup"],
  [/_consumergroup_\w+_sum$/, "consumergroup, topic"],
  [/_(consumer|share)group_/, "consumergroup, topic, partition"],
  [/_requestmetrics_requests/, "request, version"],
  [/_requestmetrics_totaltimems/, "request, quantile"],
  [/_connection_count$/, "listener"],
];

export function metricReference(): string {
  const metrics = sourceFiles("lib").map(readSource).flatMap(metricsIn).sort((a, b) => a.name < b.name ? -1 : 1);
  const rows = metrics.map(({ name, type, help }) =>
    `| \`${name}\` | ${type} | ${labels.find(([names]) => names.test(name))?.[1] ?? ""} | ${fromPlainText(help)} |\n`
  );
  return `| Metric | Type | Labels | Description |\n|---|---|---|---|\n${rows.join("")}`;
}

/** @throws if the source names a metric whose description is not one string */
function metricsIn(source: string): { name: string; type: string; help: string }[] {
  const calls = source.matchAll(/\b(gauge|counter|histogram|untyped|kafka)\(\s*"(\w+)",\s*(?:"([^"]+)",)?/g);
  const metrics = Array.from(calls, ([, type, name, help]) => {
    if (help === undefined) throw new Error(`cannot read the description of the metric ${name}`);
    // The controller's metrics are made by a function of this name.
    if (type === "kafka") return { name: `kafka_controller_kafkacontroller_${name}`, type: "gauge", help };
    return { name, type, help };
  });
  // The counters of topics are made from a table.
  if (source.includes("`kafka_server_brokertopicmetrics_")) {
    for (const [, key, help] of /^const HELP = \{.*?^\}/ms.exec(source)![0].matchAll(/(\w+):\s+"(.+)",/g)) {
      metrics.push({ name: `kafka_server_brokertopicmetrics_${key.toLowerCase()}_total`, type: "counter", help });
    }
  }
  return metrics;
}
