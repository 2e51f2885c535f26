/**
 * Tells clients which metrics to push, and forwards their pushes (KIP-714). A subscription ID depends only on what is
 * wanted, so any broker can take a client's next push.
 */

import { FairCache } from "../../base/client.ts";
import type { Clock, Random } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import type { OtlpExporter } from "../../base/observability/otlp/otlp_exporter.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { RequestContext } from "../../network/server/handler.ts";
import { getTelemetrySubscriptionsResponse } from "../../protocol/messages/get_telemetry_subscriptions.ts";
import { pushTelemetryRequest } from "../../protocol/messages/push_telemetry.ts";
import { Compression } from "../../protocol/records/batch.ts";
import { decompress, isKnownCompression } from "../../protocol/records/compression.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { type InputOf, type ValueOf, ZERO_UUID } from "../../protocol/schema.ts";
import { type ClientSelectors, mergeSubscriptions } from "./client_subscriptions.ts";

/** Beyond this many clients, the least recently seen is evicted. */
const MAX_INSTANCES = 16_384;
const MAX_TEXT_LENGTH = 256;
const RESERVED_IDS = [ZERO_UUID, ZERO_UUID.replace(/0$/, "1")];

/** What is remembered of a client. Times are monotonic. */
interface Instance {
  readonly subscriptionId: number;
  /** When the client may ask for its subscription again, and when it may push again. */
  askAtMs: number;
  pushAtMs: number;
  hasTerminated: boolean;
}

export interface ClientTelemetryOptions {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: BrokerConfig;
  /** Null if metrics have nowhere to go. */
  readonly receiver: Pick<OtlpExporter, "forward"> | null;
}

/** The clients that push metrics to this broker. */
export class ClientTelemetry {
  readonly #instances = new FairCache<Instance>(MAX_INSTANCES, "the bound on clients that push metrics");

  constructor(private readonly options: ClientTelemetryOptions) {}

  /** As in Kafka, the telemetry APIs are advertised only if there is a receiver. */
  get isEnabled(): boolean {
    return this.options.receiver !== null;
  }

  /** Returns a client's subscription. A new client sends the zero ID. @throws {KafkaError} if it asks too often */
  subscribe(sentId: string, context: RequestContext): InputOf<typeof getTelemetrySubscriptionsResponse> {
    const { clock, random, config } = this.options;
    const clientInstanceId = sentId === ZERO_UUID ? random.uuid() : sentId;
    const { instance, wanted } = this.#find(clientInstanceId, context);
    const nowMs = clock.monotonicMs();
    if (nowMs < instance.askAtMs) {
      throw new KafkaError(
        ErrorCode.THROTTLING_QUOTA_EXCEEDED,
        "the subscription was requested again before the push interval had passed",
      );
    }
    instance.askAtMs = nowMs + wanted.intervalMs;
    // Clients make their first push after a random part of the interval.
    instance.pushAtMs = nowMs;
    return {
      throttleTimeMs: 0,
      errorCode: ErrorCode.NONE,
      clientInstanceId,
      subscriptionId: instance.subscriptionId,
      acceptedCompressionTypes: [Compression.zstd, Compression.lz4, Compression.gzip, Compression.snappy],
      pushIntervalMs: wanted.intervalMs,
      telemetryMaxBytes: config.get("telemetry.max.bytes"),
      deltaTemporality: true,
      requestedMetrics: wanted.prefixes,
    };
  }

  /** Accepts a push. NONE does not mean that the metrics have reached the collector. */
  push(request: ValueOf<typeof pushTelemetryRequest>, context: RequestContext): ErrorCode {
    const { nodeId, clock, config, receiver } = this.options;
    const { clientInstanceId, subscriptionId, terminating, compressionType, metrics } = request;
    if (RESERVED_IDS.includes(clientInstanceId)) return ErrorCode.INVALID_REQUEST;
    const { instance, wanted, client } = this.#find(clientInstanceId, context);
    if (instance.hasTerminated) return ErrorCode.INVALID_REQUEST;
    instance.hasTerminated = terminating;
    const nowMs = clock.monotonicMs();
    if (nowMs < instance.pushAtMs && !terminating) return ErrorCode.THROTTLING_QUOTA_EXCEEDED;
    // Clients count whole milliseconds.
    instance.pushAtMs = nowMs + wanted.intervalMs - 1;
    // After the next two errors, the client has to ask again.
    instance.askAtMs = nowMs;
    if (subscriptionId !== instance.subscriptionId) return ErrorCode.UNKNOWN_SUBSCRIPTION_ID;
    if (!isKnownCompression(compressionType)) return ErrorCode.UNSUPPORTED_COMPRESSION_TYPE;
    instance.askAtMs = instance.pushAtMs;
    const maxBytes = config.get("telemetry.max.bytes");
    if (metrics.length > maxBytes) return ErrorCode.TELEMETRY_TOO_LARGE;
    if (metrics.length === 0 || wanted.prefixes.length === 0 || receiver === null) return ErrorCode.NONE;
    const data = decompress(compressionType, metrics, maxBytes);
    if (data instanceof RecordsFault) {
      return data.isTooLarge ? ErrorCode.TELEMETRY_TOO_LARGE : ErrorCode.INVALID_RECORD;
    }
    const isValid = receiver.forward(data, { ...client, principal: context.principal.id, node_id: String(nodeId) });
    return isValid ? ErrorCode.NONE : ErrorCode.INVALID_RECORD;
  }

  /** Returns a client's state. It starts over when its subscription changes. */
  #find(instanceId: string, context: RequestContext) {
    const client = selectorsOf(instanceId, context);
    const wanted = mergeSubscriptions(client, this.options.config.clientSubscriptions.values());
    const subscriptionId = crc32c(new TextEncoder().encode(`${instanceId} ${wanted.intervalMs} ${wanted.prefixes}`)) |
      0;
    let instance = this.#instances.get(instanceId);
    if (instance?.subscriptionId !== subscriptionId) {
      instance = { subscriptionId, askAtMs: -Infinity, pushAtMs: -Infinity, hasTerminated: false };
    }
    this.#instances.set(instanceId, instance);
    return { instance, wanted, client };
  }
}

function selectorsOf(instanceId: string, context: RequestContext): ClientSelectors {
  const { clientId, clientHost, connectionState: { softwareName, softwareVersion, clientPort } } = context;
  return {
    client_instance_id: Uint8Array.fromHex(instanceId.replaceAll("-", ""))
      .toBase64({ alphabet: "base64url", omitPadding: true }),
    client_id: clientId?.slice(0, MAX_TEXT_LENGTH) ?? "",
    client_software_name: softwareName?.slice(0, MAX_TEXT_LENGTH) ?? "unknown",
    client_software_version: softwareVersion?.slice(0, MAX_TEXT_LENGTH) ?? "unknown",
    client_source_address: clientHost,
    client_source_port: String(clientPort ?? ""),
  };
}
