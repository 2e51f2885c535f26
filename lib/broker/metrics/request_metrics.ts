/** Counts and times requests, and describes the connections that they come from. */

import type { Clock } from "../../base/clock.ts";
import { counter, gauge, type Metric, metricBuilders, metricsBy } from "../../base/observability/metric.ts";
import { Timings } from "../../base/observability/timings.ts";
import type { Connection, NetworkCounters } from "../../network/server/connection.ts";
import { apiName, type Exchange, isLoggingIn, type RequestObserver } from "../../network/server/dispatcher.ts";
import type { ListenerInfo } from "../../network/server/handler.ts";
import type { ClientTraffic } from "./client_traffic.ts";
import type { RequestTracer } from "./request_spans.ts";

/** As Strimzi's rules spell them. */
const QUANTILES = ["0.50", "0.75", "0.95", "0.98", "0.99", "0.999"];
/** Clients choose these label values. Further ones are counted as {@link OTHER}. */
const MAX_USERS = 1000;
const MAX_SOFTWARE = 200;
const MAX_SOFTWARE_LENGTH = 64;
const OTHER = "(other)";

interface ApiCounts {
  readonly request: string;
  readonly times: Timings;
  readonly byVersion: Float64Array;
}

/** The requests of a broker. */
export class RequestMetrics implements RequestObserver {
  readonly #apis = new Map<number, ApiCounts>();
  readonly #throttledMs = new Map<string, number>();

  constructor(
    readonly clock: Clock,
    private readonly clients: ClientTraffic,
    private readonly tracer: RequestTracer | null,
  ) {}

  answered(exchange: Exchange): void {
    const api = this.#apis.get(exchange.apiKey) ?? this.#add(exchange);
    const nowMs = api.times.recordSince(exchange.startedMs);
    api.byVersion[exchange.apiVersion]++;
    if (exchange.throttleMs > 0) addTo(this.#throttledMs, exchange.principal.name, exchange.throttleMs, MAX_USERS);
    if (!isLoggingIn(exchange.apiKey, exchange.owner)) {
      this.clients.answered(exchange, exchange.requestBytes, exchange.responseBytes, exchange.throttleMs);
    }
    this.tracer?.(exchange, nowMs - exchange.startedMs);
  }

  *metrics(): Iterable<Metric> {
    const apis = [...this.#apis.values()];
    // Kafka counts a consumer's fetch under both names.
    const named = apis.flatMap((api) => api.request === "Fetch" ? [api, { ...api, request: "FetchConsumer" }] : api);
    const versions = named.flatMap(({ request, byVersion }) =>
      Array.from(byVersion, (count, version) => ({ request, version, count })).filter(({ count }) => count > 0)
    );
    yield metricBuilders(versions, ({ request, version }) => ({ request, version }))
      .counter("kafka_network_requestmetrics_requests_total", "Answered requests.", ({ count }) => count);
    const quantiles = named.flatMap((api) => QUANTILES.map((quantile) => ({ ...api, quantile })));
    yield metricBuilders(quantiles, ({ request, quantile }) => ({ request, quantile })).untyped(
      "kafka_network_requestmetrics_totaltimems",
      "Milliseconds until the response is encoded, over the last 30 to 60 seconds.",
      ({ times, quantile }) => times.recent(Number(quantile)),
    );
    yield metricBuilders(apis, ({ request }) => ({ request }))
      .histogram("kaas_request_duration_seconds", "Time until the response is encoded.", ({ times }) => times);
    yield metricsBy("user", this.#throttledMs)
      .counter("kaas_throttled_seconds_total", "Throttle time imposed by quotas.", ([, ms]) => ms / 1000);
  }

  #add({ apiKey, handler: { request } }: Exchange): ApiCounts {
    const byVersion = new Float64Array(request.maxVersion + 1);
    const api = { request: apiName(request), times: new Timings(this.clock), byVersion };
    this.#apis.set(apiKey, api);
    return api;
  }
}

/** Strimzi's exporter dashboard finds its clusters by this series, and is empty without it. */
export function brokerInfo(id: number, listeners: readonly ListenerInfo[]): Metric {
  return metricBuilders(
    listeners.slice(0, 1),
    (one) => ({ id, address: `${one.advertisedHost}:${one.advertisedPort}` }),
  )
    .gauge("kafka_broker_info", "1 for each broker, with its first advertised address.", () => 1);
}

/** Returns the metrics of the client connections. */
export function* connectionMetrics(
  connections: Iterable<Connection>,
  listeners: readonly ListenerInfo[],
  counters: NetworkCounters,
): Iterable<Metric> {
  const byListener = new Map(listeners.map(({ name }) => [name, 0]));
  const bySoftware = new Map<string, number>();
  let unsentBytes = 0;
  for (const { listener, connectionState: { softwareName, softwareVersion }, heldBytes } of connections) {
    addTo(byListener, listener.name, 1, Infinity);
    const software = [softwareName, softwareVersion].map((text) => text?.slice(0, MAX_SOFTWARE_LENGTH) ?? "unknown");
    addTo(bySoftware, software.join(" "), 1, MAX_SOFTWARE);
    unsentBytes += heldBytes.replies;
  }
  yield metricsBy("listener", byListener)
    .untyped("kafka_server_socket_server_metrics_connection_count", "Open connections.", ([, count]) => count);
  yield metricBuilders(bySoftware, ([key]) => {
    const [software, version = OTHER] = key.split(" ");
    return { software, version };
  }).gauge("kaas_client_connections", "Open connections by client library (KIP-511).", ([, count]) => count);
  yield counter("kaas_connections_accepted_total", "Connections accepted.", counters.connectionsAccepted);
  yield counter("kaas_connections_refused_total", "Connections refused at a limit.", counters.connectionsRefused);
  yield counter("kaas_network_received_bytes_total", "Bytes of requests.", counters.receivedBytes);
  yield counter("kaas_network_sent_bytes_total", "Bytes of responses.", counters.sentBytes);
  yield gauge("kaas_network_unsent_bytes", "Bytes of responses that wait for clients to read them.", unsentBytes);
}

function addTo(sums: Map<string, number>, name: string, amount: number, maxNames: number): void {
  const key = sums.size < maxNames || sums.has(name) ? name : OTHER;
  sums.set(key, (sums.get(key) ?? 0) + amount);
}
