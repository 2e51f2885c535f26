/** A controller, three brokers and a standby, scraped by a real Prometheus with the files of deploy/monitoring. */

import assert from "node:assert/strict";
import { parse } from "yaml";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../lib/protocol/messages/alter_client_quotas.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { askAny, type TestCluster } from "../../support/brokers/cluster_load.ts";
import { batchOf, WireClient } from "../../support/brokers/wire_broker.ts";
import { operate } from "../../support/clients/operations.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { commit, scrapeText } from "../../support/metrics/scrape.ts";
import { type BrokerProcess, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { startController } from "../../support/processes/controller_process.ts";
import { healthPortOf } from "../../support/processes/health_checks.ts";
import { freePort } from "../../support/processes/ports.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { spawnStandby } from "../../support/processes/standby_process.ts";
import { readSource } from "../../support/source/source_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const ignore = !isAvailable("prometheus", succeeds("promtool", "--version"));
const flags = ["--health-listen", "127.0.0.1:0"];
const alerts = parse(readSource("deploy/monitoring/alerts.yaml")).spec;
/** Its name needs every escape of the text format. */
const GROUP = 'a "b"\\\né\0\r';

/** The Kafka metrics that Strimzi's Kafka and exporter dashboards read, except those in docs/reference/metrics.md that are absent. */
const strimziSeries = [
  ...["leadercount", "partitioncount", "underreplicatedpartitions"].map((name) => `server_replicamanager_${name}{}`),
  ...["activecontrollercount", "offlinepartitionscount"].map((name) => `controller_kafkacontroller_${name}{}`),
  ...[
    "bytesin",
    "bytesout",
    "messagesin",
    "totalproducerequests",
    "totalfetchrequests",
    "failedproducerequests",
    "failedfetchrequests",
  ]
    .map((name) => `server_brokertopicmetrics_${name}_total{topic="t",}`),
  ...[
    "current_offset",
    "oldest_offset",
    "replicas",
    "in_sync_replica",
    "under_replicated_partition",
    "leader_is_preferred",
  ]
    .map((name) => `topic_partition_${name}{topic="t",partition="0",}`),
  ...["lag", "current_offset"].map((name) => `consumergroup_${name}{consumergroup!="",topic="t",partition="0",}`),
  'broker_info{id="1",address=~".+:[0-9]+",statefulset_kubernetes_io_pod_name="main-1",}',
  'topic_partitions{topic="t",}',
  'cluster_partition_replicascount{topic="t",}',
  'log_log_size{topic="t",partition="0",}',
  'server_socket_server_metrics_connection_count{listener="PLAINTEXT",}',
  'network_requestmetrics_totaltimems{request="Metadata",quantile="0.50",}',
].map((series) =>
  `kafka_${series.slice(0, -1)}namespace="data",strimzi_io_cluster="main",pod!="",kubernetes_pod_name=~"main-.*"}`
);

/** Starts Prometheus on pods with these ports, as Kubernetes would describe them to the PodMonitor. */
async function startPrometheus(ports: readonly number[]) {
  const { path: folder, remove } = temporaryFolder();
  const [{ path, relabelings }] = parse(readSource("deploy/monitoring/pod-monitor.yaml")).spec.podMetricsEndpoints;
  const job = {
    job_name: "pods",
    metrics_path: path,
    relabel_configs: relabelings.map(({ sourceLabels, targetLabel, ...rest }: Record<string, unknown>) => (
      { source_labels: sourceLabels, target_label: targetLabel, ...rest }
    )),
    static_configs: ports.map((port, at) => ({
      targets: [`127.0.0.1:${port}`],
      labels: {
        __meta_kubernetes_namespace: "data",
        __meta_kubernetes_pod_name: `main-${at}`,
        __meta_kubernetes_pod_label_app_kubernetes_io_instance: "main",
      },
    })),
  };
  const global = { scrape_interval: "1s", evaluation_interval: "1s" };
  await Deno.writeTextFile(`${folder}/rules.yml`, JSON.stringify(alerts));
  await Deno.writeTextFile(
    `${folder}/prometheus.yml`,
    JSON.stringify({ global, rule_files: ["rules.yml"], scrape_configs: [job] }),
  );
  const address = `127.0.0.1:${freePort()}`;
  const child = new Deno.Command("prometheus", {
    args: [
      "--config.file=prometheus.yml",
      "--storage.tsdb.path=data",
      `--web.listen-address=${address}`,
      "--log.level=error",
    ],
    cwd: folder,
    stdin: "null",
  }).spawn();
  const query = async (query: string): Promise<number[]> => {
    const answer = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`)
      .then((response) => response.json()).catch(() => null);
    assert.notEqual(answer?.errorType, "bad_data", query);
    return answer?.data?.result.map(({ value }: { value: string[] }) => Number(value[1])) ?? [];
  };
  return {
    folder,
    finds: (expression: string) =>
      until(async () => (await query(expression)).some(Number.isFinite), expression, 60_000),
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await child.status;
      remove();
    },
  };
}

async function promtool(args: string[], input = ""): Promise<void> {
  const child = new Deno.Command("promtool", { args, stdin: "piped", stdout: "null", stderr: "piped" }).spawn();
  await new Blob([input]).stream().pipeTo(child.stdin);
  const { code, stderr } = await child.output();
  assert.deepEqual([new TextDecoder().decode(stderr), code], ["", 0]);
}

/** Runs promtool's unit tests on the alerts. Their series have a value for each minute. */
async function testRules(cases: readonly object[]): Promise<void> {
  using folder = temporaryFolder();
  const tests = cases.map((one) => ({ interval: "1m", ...one }));
  await Deno.writeTextFile(`${folder.path}/rules.yml`, JSON.stringify(alerts));
  await Deno.writeTextFile(`${folder.path}/tests.yml`, JSON.stringify({ rule_files: ["rules.yml"], tests }));
  await promtool(["test", "rules", `${folder.path}/tests.yml`]);
}

/** Returns the check that exactly these alerts are firing, once each. */
function firesAt(time: string, names: readonly string[]): object {
  return {
    expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  };
}

/** Appends two records, an hour old, to each partition. */
async function fill(cluster: TestCluster): Promise<void> {
  for (let partition = 0; partition < 6; partition++) {
    await until(async () => {
      using client = await RawClient.connect((await cluster.leaderOf("t", partition)).port);
      const batch = batchOf(["a", "b"], { timestamp: Date.now() - 3_600_000 });
      return (await new WireClient(client).produce("t", batch, { partition })).errorCode === 0;
    }, "an append");
  }
}

/** Waits until one of `brokers` reports a move, which must have begun after `notBeforeMs`. */
async function reportsMove(brokers: BrokerProcess[], cause: string, fromNodeId: number, notBeforeMs: number) {
  let attempts = 0;
  await until(async () => {
    const broker = brokers[attempts++ % brokers.length];
    using client = await RawClient.connect(broker.port);
    const { moves } = await operate(client, "DescribeStatus", { movesSinceMs: notBeforeMs });
    const move = moves.find((one) => one.cause === cause && one.fromNodeId === fromNodeId);
    return move !== undefined && move.unavailableMs > 0 && move.atMs - move.unavailableMs >= notBeforeMs;
  }, `a ${cause}`);
}

const settings = {
  "metrics.lag.interval.ms": "200",
  "default.replication.factor": "3",
  "broker.session.timeout.ms": "6000",
};

const backups = temporaryFolder();
addEventListener("unload", backups[Symbol.dispose]);

clusterTest("Dashboard and alert queries return data, and no metric is counted twice as brokers leave", {
  ignore,
  brokerCount: 3,
  settings,
  optionsOf: () => ({ flags: [...flags, "--set", `backup.url=file://${backups.path}`] }),
}, async (cluster) => {
  const { brokers } = cluster;
  assert.equal((await run(["admin", "backup", "run", "-b", brokers[0].bootstrap])).code, 0);
  await using standby = await spawnStandby(`file://${backups.path}`, `--data=${backups.path}/standby`);
  const controller = await startController(cluster.dataFolder, [...flags, "--set", "broker.session.timeout.ms=6000"]);
  await using _ = { [Symbol.asyncDispose]: async () => void await controller.end("SIGKILL") };
  const ports = [...brokers, controller, standby].map(healthPortOf);
  await using prometheus = await startPrometheus(ports);
  await until(controller.isActive, "the controller to take over");
  await cluster.createTopic("t", 6);
  await cluster.spread("t", brokers);
  await fill(cluster);
  await commit(brokers, GROUP, "t", [1, 1, 1, 1, 1, 0]);
  await askAny(brokers, alterClientQuotasRequest, alterClientQuotasResponse, 1, {
    entries: [{
      entity: [{ entityType: "client-id", entityName: "greedy" }],
      ops: [{ key: "producer_byte_rate", value: 1, remove: false }],
    }],
    validateOnly: false,
  });
  using greedy = await RawClient.connect(brokers[0].port, { clientId: "greedy" });
  await new WireClient(greedy).produce("unknown", batchOf(["x"]));

  const facts = [
    `sum(kafka_consumergroup_lag{consumergroup=${JSON.stringify(GROUP)}}) == 7`,
    "count(kaas_consumergroup_lag_seconds > 0) == 6",
    "sum(kafka_topic_partition_current_offset) == 12",
    "sum(kafka_topic_partitions) == 6",
    "sum(kafka_topic_partition_replicas) == 18",
    "sum(kafka_controller_kafkacontroller_activecontrollercount) == 1",
  ];
  const scraped = [
    'kafka_brokers{pod="main-3"} == 3',
    "sum(up) == 5",
    "abs(time() - kaas_standby_point_timestamp_seconds) < 3600",
    "max(kaas_consumergroup_lag_seconds) < 3600",
  ];
  for (const query of [...facts, ...scraped, ...strimziSeries]) await prometheus.finds(query);
  await promtool(["check", "config", "--lint-fatal", `${prometheus.folder}/prometheus.yml`]);
  const documented = readSource("docs/reference/metrics.md");
  for (const port of ports) {
    const text = await scrapeText(port);
    await promtool(["check", "metrics"], text);
    for (const [, name, type, series] of text.matchAll(/^# TYPE (\w+) (\w+)\n((?:\w.*\n)*)/gm)) {
      const labels = new Set(series.match(/(?<=[{,])(?!le=|worker=)\w+(?==")/g));
      const row = `| \`${name}\` | ${type} |${labels.size > 0 ? ` ${[...labels].join(", ")} |` : ""}`;
      assert.ok(documented.includes(row), row);
    }
  }

  const leftMs = Date.now();
  await brokers[2].terminate();
  await reportsMove(brokers.slice(0, 2), "handover", 2, leftMs);
  await brokers[1].kill();
  await reportsMove([brokers[0]], "failover", 1, leftMs - 6000);
  await cluster.metadata();
  for (
    const query of [
      "kafka_brokers == 1",
      "sum(kafka_topic_partition_in_sync_replica) == 6",
      'ALERTS{alertname="KaasProcessDown"}',
      // A new leader knows only the records' timestamps, which are old.
      'ALERTS{alertname="KaasConsumerBehind"}',
      ...facts,
    ]
  ) {
    await prometheus.finds(query);
  }

  for (const { targets = [] } of JSON.parse(readSource("deploy/monitoring/dashboard.json")).panels) {
    for (const { expr } of targets) {
      await prometheus.finds(
        expr.replaceAll("$namespace", "data").replaceAll("$cluster", "main").replaceAll("$__rate_interval", "5m"),
      );
    }
  }
  // Without its threshold, each alert has a value. But a broker is running, without further workers or certificates,
  // and the group has committed.
  for (const { alert, expr } of alerts.groups[0].rules) {
    if (!/NoBrokers|WorkerDown|Certificate|NeverCommitted/.test(alert)) {
      await prometheus.finds(expr.replace(/ (==|<|>) [\d.]+$/, ""));
    }
  }
});

Deno.test(
  "The alerts for backups, standbys and certificates fire just above their thresholds",
  { ignore },
  async () => {
    const backup = (lag: number, interval: number) => ({
      kaas_backup_lag_seconds: lag,
      kaas_backup_increment_interval_seconds: interval,
    });
    const cases: [Record<string, number>, ...firing: string[]][] = [
      [backup(70, 10)],
      [backup(71, 10), "KaasBackupBehind"],
      [backup(3600, 0)],
      [{ kaas_standby_lag_seconds: 300 }],
      [{ kaas_standby_lag_seconds: 301 }, "KaasStandbyBehind"],
      [{ kaas_certificates_expiring: 0 }],
      [{ kaas_certificates_expiring: 1 }, "KaasCertificateExpiring"],
      [{ 'kaas_certificate_expiry_timestamp_seconds{use="served"}': 1200 }],
      [{ 'kaas_certificate_expiry_timestamp_seconds{use="served"}': 1199 }, "KaasCertificateExpired"],
      [{ 'kaas_certificate_expiry_timestamp_seconds{use="trusted"}': 1199 }],
    ];
    await testRules(cases.map(([gauges, ...firing]) => ({
      input_series: [
        { series: 'kaas_session_valid{job="kaas"}', values: "1+0x20" },
        ...Object.entries(gauges).map(([series, value]) => ({ series, values: `${value}+0x20` })),
      ],
      promql_expr_test: [firesAt("20m", firing)],
    })));
  },
);

Deno.test("A critical alert fires when all brokers of a cluster are gone", { ignore }, async () => {
  const broker = (cluster: string, instance: number, values: string) => ({
    series: `kaas_session_valid{job="kaas",strimzi_io_cluster="${cluster}",instance="${cluster}-${instance}"}`,
    values,
  });
  const stays = "1+0x20";
  const vanishes = "1+0x10 stale";
  const standby = { series: 'kaas_standby_lag_seconds{job="kaas"}', values: stays };
  const cases: [object[], ...firing: string[]][] = [
    [[broker("a", 0, vanishes), broker("a", 1, stays)]],
    [[broker("a", 0, vanishes), broker("a", 1, vanishes)], "KaasNoBrokers"],
    [[broker("a", 0, vanishes), broker("b", 0, stays)], "KaasNoBrokers"],
    [[broker("a", 0, vanishes), standby], "KaasNoBrokers"],
    [[{ series: 'up{job="kaas"}', values: "0+0x20" }], "KaasNoBrokers", "KaasProcessDown"],
    [[], "KaasNoBrokers"],
    [[standby]],
  ];
  await testRules(cases.map(([series, ...firing]) => ({
    input_series: series,
    promql_expr_test: [firesAt("20m", firing)],
  })));
});

Deno.test("The alert for a filling volume predicts when the reserve is reached", { ignore }, async () => {
  // A day later, 440 bytes are free.
  await testRules([400, 600].map((reserve) => ({
    input_series: [
      { series: 'kaas_session_valid{job="kaas"}', values: "1+0x120" },
      { series: 'kaas_volume_free_bytes{folder="/data"}', values: "2000-1x120" },
      { series: 'kaas_volume_reserve_bytes{folder="/data"}', values: `${reserve}+0x120` },
    ],
    promql_expr_test: [firesAt("120m", reserve === 600 ? ["KaasVolumeFillingUp"] : [])],
  })));
});

Deno.test("The dashboard counts brokers and not their workers, and shows 0 without any", { ignore }, async () => {
  const { panels } = JSON.parse(readSource("deploy/monitoring/dashboard.json"));
  const expr = panels.find(({ title }: { title: string }) => title === "Brokers").targets[0].expr
    .replace(/\$namespace|\$cluster/g, ".*");
  const workers = [0, 1].map((worker) => (
    { series: `kaas_session_valid{job="kaas",instance="a",worker="${worker}"}`, values: "1 stale" }
  ));
  const counts = [1, 0].map((value, minute) => (
    { expr, eval_time: `${minute}m`, exp_samples: [{ labels: "{}", value }] }
  ));
  await testRules([{ input_series: workers, promql_expr_test: counts }]);
});
