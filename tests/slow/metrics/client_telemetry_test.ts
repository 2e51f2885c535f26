/** The rules of KIP-714, on the wire. */

import assert from "node:assert/strict";
import { errorName } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { gauge } from "../../../lib/base/observability/metric.ts";
import { encodeMetric } from "../../../lib/base/observability/otlp/otlp_encoding.ts";
import { otlpSettingsOf } from "../../../lib/base/observability/otlp/otlp_settings.ts";
import { alterConfigsRequest, alterConfigsResponse } from "../../../lib/protocol/messages/alter_configs.ts";
import {
  getTelemetrySubscriptionsRequest,
  getTelemetrySubscriptionsResponse,
} from "../../../lib/protocol/messages/get_telemetry_subscriptions.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../../lib/protocol/messages/incremental_alter_configs.ts";
import { pushTelemetryRequest, pushTelemetryResponse } from "../../../lib/protocol/messages/push_telemetry.ts";
import { compress } from "../../../lib/protocol/records/compression.ts";
import { type InputOf, ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { issueCertificate } from "../../../lib/security/tls/issuing.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCollector } from "../../support/metrics/collector.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFile } from "../../support/volumes/temporary_folder.ts";

type Push = Partial<InputOf<typeof pushTelemetryRequest>>;

async function subscribe(wire: WireBroker, resourceName: string, settings: Record<string, string>): Promise<string> {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  const { responses } = await wire.client.call(alterConfigsRequest, alterConfigsResponse, 2, {
    resources: [{ resourceType: 16, resourceName, configs }],
    validateOnly: false,
  });
  return errorName(responses[0].errorCode);
}

function ask({ client }: WireBroker, clientInstanceId = ZERO_UUID) {
  return client.call(getTelemetrySubscriptionsRequest, getTelemetrySubscriptionsResponse, 0, { clientInstanceId });
}

Deno.test("GetTelemetrySubscriptions returns the union of the subscriptions that match the client", async () => {
  await using wire = await WireBroker.start();
  wire.client.clientId = "billing-1";
  await subscribe(wire, "one", { metrics: "b,a", "interval.ms": "200000", match: "client_id=billing-.*" });
  await subscribe(wire, "all", { metrics: "a,c" });
  await subscribe(wire, "other", { metrics: "*", "interval.ms": "100", match: "client_id=billing" });
  const { requestedMetrics, pushIntervalMs, clientInstanceId } = await ask(wire);
  assert.deepEqual([requestedMetrics, pushIntervalMs], [["a", "b", "c"], 200_000]);
  assert.equal(errorName((await ask(wire, clientInstanceId)).errorCode), "THROTTLING_QUOTA_EXCEEDED");
  await subscribe(wire, "one", {});
  assert.deepEqual((await ask(wire, clientInstanceId)).requestedMetrics, ["a", "c"]);
  const { responses } = await wire.client.call(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, 1, {
    resources: [{
      resourceType: 16,
      resourceName: "all",
      configs: [{ name: "metrics", configOperation: 2, value: "d" }],
    }],
    validateOnly: false,
  });
  assert.equal(errorName(responses[0].errorCode), "INVALID_CONFIG", "Kafka cannot append here");
  for (const match of ["client_id", "color=red", "client_id=("]) {
    assert.equal(await subscribe(wire, "wrong", { match }), "INVALID_CONFIG");
  }
});

Deno.test("PushTelemetry forwards over TLS with the real principal, and limits rate and size", async () => {
  const terms = { nowMs: Date.now(), days: 1 };
  const issuer = await issueCertificate({ ...terms, commonName: "ca", issuer: null });
  using ca = temporaryFile("ca.crt", issuer.cert);
  await using collector = startCollector(
    await issueCertificate({ ...terms, commonName: "c", hosts: ["127.0.0.1"], issuer }),
  );
  const otlp = otlpSettingsOf({ ...collector.environment, OTEL_EXPORTER_OTLP_CERTIFICATE: ca.path }, silentLogger);
  await using wire = await WireBroker.start({ "telemetry.max.bytes": 1000 }, { otlp });
  await subscribe(wire, "all", { metrics: "*" });
  const metrics = encodeMetric({ principal: "User:admin", group_id: "g" }, gauge("pushed", "", 1), 0, 0);
  const cases: [Push[], string[]][] = [
    [
      [{}, {}, { terminating: true }, { terminating: true }],
      ["NONE", "THROTTLING_QUOTA_EXCEEDED", "NONE", "INVALID_REQUEST"],
    ],
    [[{ clientInstanceId: ZERO_UUID }], ["INVALID_REQUEST"]],
    [[{ subscriptionId: 1 }], ["UNKNOWN_SUBSCRIPTION_ID"]],
    [[{ compressionType: 9 }], ["UNSUPPORTED_COMPRESSION_TYPE"]],
    [[{ metrics: new Uint8Array(1001) }], ["TELEMETRY_TOO_LARGE"]],
    [[{ compressionType: 4, metrics: compress(4, new Uint8Array(1e6)) }], ["TELEMETRY_TOO_LARGE"]],
    [[{ metrics: metrics.subarray(0, 20) }], ["INVALID_RECORD"]],
  ];
  for (const [pushes, expected] of cases) {
    const valid = { ...await ask(wire), terminating: false, compressionType: 0, metrics };
    for (const [at, push] of pushes.entries()) {
      const { errorCode } = await wire.client.call(pushTelemetryRequest, pushTelemetryResponse, 0, {
        ...valid,
        ...push,
      });
      assert.equal(errorName(errorCode), expected[at]);
    }
  }
  await until(() => collector.metrics("pushed").length === 2, "both pushes");
  const [{ resource }] = collector.metrics("pushed");
  assert.deepEqual([resource.principal, resource.group_id], ["User:ANONYMOUS", "g"]);
});
