/** Processes that are started with `OTEL_*` variables, and real clients that push their metrics (KIP-714). */

import assert from "node:assert/strict";
import { batchOf, WireClient } from "../../support/brokers/wire_broker.ts";
import { tool } from "../../support/clients/kafka_tools.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { attributesAt, fieldsAt, startCollector, textAt } from "../../support/metrics/collector.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { startController } from "../../support/processes/controller_process.ts";

const viewOf = ([bytes]: Uint8Array[]) => new DataView(bytes.buffer, bytes.byteOffset);

Deno.test("Metrics and spans reach a collector that was down at first", async () => {
  await using collector = startCollector();
  collector.isDown = true;
  const environment = {
    ...collector.environment,
    OTEL_METRIC_EXPORT_INTERVAL: "300",
    OTEL_BSP_SCHEDULE_DELAY: "100",
    OTEL_EXPORTER_OTLP_METRICS_COMPRESSION: "gzip",
    OTEL_TRACES_SAMPLER: "always_on",
    OTEL_RESOURCE_ATTRIBUTES: "team=data",
  };
  const startMs = Date.now();
  const broker = await startBroker({ environment });
  await using _ = { [Symbol.asyncDispose]: broker.stop };
  await until(() => broker.logs().includes("OTLP export failed"), "a warning");
  collector.isDown = false;
  using client = await RawClient.connect(broker.port);
  const wire = new WireClient(client);
  await wire.createTopic("t");
  await until(async () => (await wire.listOffset("t", -1)).errorCode === 0, "the log to open");
  await wire.append("t", batchOf(["a", "b"]), { version: 13 });
  await wire.fetch("t", 9);

  const counted = () =>
    collector.metrics("kafka_server_brokertopicmetrics_messagesin_total")
      .flatMap(({ item }) => fieldsAt(item, 7, 1)).find((point) => attributesAt(point, 7).topic === "t");
  await until(() => counted() !== undefined && collector.spans().length === 2, "an export");
  assert.equal(viewOf(fieldsAt(counted()!, 4)).getFloat64(0, true), 2);
  const { resource, item } = collector.metrics("kaas_request_duration_seconds").at(-1)!;
  assert.deepEqual(
    [resource["service.name"], resource["service.instance.id"], resource.team],
    ["kaas", "kaas-0", "data"],
  );
  const counts = new BigUint64Array(Uint8Array.from(fieldsAt(item, 9, 1, 6)[0]).buffer);
  assert.equal(counts.reduce((sum, count) => sum + count), viewOf(fieldsAt(item, 9, 1, 4)).getBigUint64(0, true));
  const spans = collector.spans().map((span) => {
    const endMs = viewOf(fieldsAt(span, 8)).getBigUint64(0, true) / 1_000_000n;
    assert.ok(startMs <= endMs && endMs <= Date.now());
    return [textAt(span, 5), attributesAt(span, 9)["messaging.destination.name"], attributesAt(span, 9)["error.type"]];
  });
  assert.deepEqual(spans, [["Produce", "t", undefined], ["Fetch", "t", "OFFSET_OUT_OF_RANGE"]]);
  assert.equal(await broker.terminate(), 0);
  assert.doesNotMatch(broker.logs(), /s3cret|unexpected failure/);

  const controller = await startController(broker.dataFolder, [], { ...environment, OTEL_SERVICE_NAME: "other" });
  const isExported = () =>
    collector.metrics("kafka_controller").some(({ resource }) => resource["service.name"] === "other");
  await until(isExported, "the controller's metrics").finally(() => controller.end());
});

Deno.test("Java and librdkafka producers push what kafka-client-metrics has subscribed to", {
  ignore: clientCommand("kafka-tools") === null || clientCommand("confluent") === null,
}, async () => {
  await using collector = startCollector();
  const broker = await startBroker({ environment: collector.environment });
  await using _ = { [Symbol.asyncDispose]: broker.stop };
  const server = ["--bootstrap-server", broker.bootstrap];
  const prefix = "org.apache.kafka.producer.connection.";
  await tool("kafka-client-metrics", [
    ...[...server, "--alter", "--name", "producers", "--metrics", prefix, "--interval", "200"],
    ...["--match", "client_id=console-.*|rdkafka,client_source_port=\\d+"],
  ]);
  await broker.kill();
  await broker.restart();
  assert.match(await tool("kafka-client-metrics", [...server, "--describe"]), /producers[^]*interval\.ms=200/);

  const script =
    "import confluent_kafka as k, sys; p = k.Producer({'bootstrap.servers': sys.argv[1]}); p.list_topics(); input()";
  const producers = {
    "apache-kafka-java": [
      ...clientCommand("kafka-tools")!,
      "org.apache.kafka.tools.ConsoleProducer",
      ...server,
      "--topic",
      "t",
    ],
    "confluent-kafka-python": [clientCommand("confluent")![0], "-c", script, broker.bootstrap],
  };
  for (const [software, [program, ...args]] of Object.entries(producers)) {
    const child = new Deno.Command(program, { args, stdin: "piped", stdout: "null", stderr: "null" }).spawn();
    const pushed = (name: string) =>
      collector.metrics(name).filter(({ resource }) => resource.client_software_name === software);
    await until(() => pushed(`${prefix}creation.total`).length >= 2, `pushes of ${software}`, 60_000).finally(() => {
      child.kill("SIGKILL");
      return Promise.all([child.stdin.close(), child.status]);
    });
    assert.equal(pushed("").length, pushed(prefix).length);
    assert.equal(pushed("")[0].resource.principal, "User:ANONYMOUS");
  }
});

Deno.test("A failed export does not log a token in the collector's URL", async () => {
  const environment = {
    OTEL_EXPORTER_OTLP_METRICS_ENDPOINT: "http://sesame@127.0.0.1:1/v1/metrics?key=sesame",
    OTEL_METRIC_EXPORT_INTERVAL: "100",
  };
  const broker = await startBroker({ environment });
  await using _ = { [Symbol.asyncDispose]: broker.stop };
  await until(() => broker.logs().includes("OTLP export failed"), "a warning");
  assert.doesNotMatch(broker.logs(), /sesame/);
});
