import assert from "node:assert/strict";
import { metricsResponse } from "../../../../lib/base/observability/exposition.ts";
import { metricBuilders } from "../../../../lib/base/observability/metric.ts";

Deno.test("A large metric is written with one HELP and TYPE and all its series, yielding to the event loop", async () => {
  const rows = Array.from({ length: 30_000 }, (_, row) => row);
  const metric = metricBuilders(rows, (row) => ({ row })).counter("rows_total", "Rows.", (row) => row || null);
  const lines = rows.slice(1).map((row) => `rows_total{row="${row}"} ${row}\n`).join("");
  let hasYielded = false;
  setImmediate(() => hasYielded = true);
  const text = await metricsResponse([metric], "application/openmetrics-text;version=1.0.0,*/*;q=0.1").text();
  assert.ok(text === `# HELP rows Rows.\n# TYPE rows counter\n${lines}# EOF\n`);
  assert.ok(hasYielded);
});

Deno.test("kaas_worker_up is 0 for a worker that does not answer a scrape", async () => {
  const text = await metricsResponse([], null, () => Promise.resolve([null, new Map()])).text();
  assert.deepEqual(text.match(/^\w.*/gm), [1, 0, 1].map((isUp, at) => `kaas_worker_up{worker="${at}"} ${isUp}`));
});
