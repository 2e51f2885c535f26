/** Turns a sample of the Produce and Fetch requests into spans. */

import type { Clock, Random } from "../../base/clock.ts";
import { errorName } from "../../base/errors.ts";
import type { Span } from "../../base/observability/otlp/otlp_encoding.ts";
import type { OtlpExporter } from "../../base/observability/otlp/otlp_exporter.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import { apiName, type Exchange } from "../../network/server/dispatcher.ts";
import { fetchRequest, fetchResponse } from "../../protocol/messages/fetch.ts";
import { produceRequest, type ProduceResponse } from "../../protocol/messages/produce.ts";
import type { InputOf } from "../../protocol/schema.ts";

const MAX_TEXT_LENGTH = 256;

/** Called for each request when it has been answered. */
export type RequestTracer = (exchange: Exchange, durationMs: number) => void;

interface Sources {
  readonly clock: Clock;
  readonly random: Random;
  readonly topics: Topics;
}

/** Returns the tracer; null if no spans are wanted. */
export function requestTracer(otlp: OtlpExporter | null, sources: Sources): RequestTracer | null {
  if (otlp === null || otlp.sampleRatio === 0) return null;
  return (exchange, durationMs) => {
    const isTraced = exchange.apiKey === produceRequest.apiKey || exchange.apiKey === fetchRequest.apiKey;
    if (isTraced && sources.random.next() < otlp.sampleRatio) otlp.addSpan(() => spanOf(exchange, durationMs, sources));
  };
}

function spanOf(exchange: Exchange, durationMs: number, { clock, topics }: Sources): Span {
  const response = exchange.response as ProduceResponse | InputOf<typeof fetchResponse> | null;
  const answers = (response?.responses ?? []).map((one) => ({
    topic: topics.getById(one.topicId ?? "")?.name ?? ("partitions" in one ? one.topic : one.name),
    codes: ("partitions" in one ? one.partitions : one.partitionResponses).map(({ errorCode }) => errorCode),
  }));
  const codes = answers.flatMap(({ codes }) => codes);
  const error = (response !== null && "errorCode" in response && response.errorCode) ||
    codes.find((code) => code !== 0);
  const topic = answers.length === 1 ? answers[0].topic?.slice(0, MAX_TEXT_LENGTH) : undefined;
  const name = apiName(exchange.handler.request);
  const endMs = clock.wallMs();
  return {
    name,
    startMs: endMs - durationMs,
    endMs,
    failed: Boolean(error),
    attributes: {
      "messaging.system": "kafka",
      "messaging.operation.name": name,
      "messaging.client.id": exchange.clientId?.slice(0, MAX_TEXT_LENGTH) ?? "",
      "client.address": exchange.clientHost,
      "user.name": exchange.principal.name,
      "kaas.request.version": exchange.apiVersion,
      "kaas.response.partitions": codes.length,
      "kaas.response.throttle_ms": exchange.throttleMs,
      ...topic ? { "messaging.destination.name": topic } : {},
      ...error ? { "error.type": errorName(error) } : {},
    },
  };
}
