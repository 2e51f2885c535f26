/**
 * The health listener. `GET /livez`, `/readyz` and `/healthz` return 200, or 503 with reasons. Their status is open to
 * all; the details of `/healthz`, `/metrics` and further paths are not. All handlers run on the main event loop, so a
 * hung process does not respond.
 */
import { systemClock } from "../clock.ts";
import { isForeignHost, isLoopback } from "../ip_address.ts";
import { metricsResponse, type WorkerMetrics } from "./exposition.ts";
import type { HttpRequest } from "./http_handler.ts";
import { type HttpOptions, type HttpServer, serveHttp } from "./http_server.ts";
import type { ReportLimit } from "./limit_hits.ts";
import type { MetricSource } from "./metric.ts";

/** The result of a check. `reasons` is empty if `ok`. */
export interface HealthVerdict {
  readonly ok: boolean;
  readonly reasons: readonly string[];
}

/** The checks, evaluated for each request. */
export interface HealthSource {
  livez(): HealthVerdict | Promise<HealthVerdict>;
  readyz(): HealthVerdict | Promise<HealthVerdict>;
  healthz(): HealthVerdict | Promise<HealthVerdict>;
  /** Returns additional fields for `/healthz`. */
  details(): object | Promise<object>;
  /** Further paths, such as `/partitions`; each gets the query. */
  readonly lists?: Readonly<Record<string, (query: URLSearchParams) => unknown>>;
}

export interface HealthAddress {
  readonly hostname: string;
  readonly port: number;
}

/** Decides on a request by its Authorization header. */
export type HealthAccess = (
  authorization: string | null,
  clientHost: string,
  path: string,
) => Promise<"allowed" | "unauthenticated" | "denied">;

const CLOSE_MS = 2000;
const MAX_CONNECTIONS = 64;

/** Serves health checks until the server is closed. @throws {Error} when the address cannot be listened on */
export function serveHealth(
  { hostname, port, tls }: HealthAddress & Pick<HttpOptions, "tls">,
  source: HealthSource,
  { access, metrics, workerMetrics, reportLimit }: {
    readonly access: HealthAccess;
    readonly metrics: MetricSource;
    readonly workerMetrics?: WorkerMetrics;
    readonly reportLimit: ReportLimit;
  },
) {
  let server: HttpServer;
  try {
    server = serveHttp({
      name: "the health port",
      clock: systemClock,
      hostname,
      port,
      tls,
      maxConnections: () => MAX_CONNECTIONS,
      reportLimit,
      answer,
      onError: () => text(500, "failed"),
    });
  } catch (error) {
    throw new Error(`health checks cannot listen on ${hostname}:${port}`, { cause: error });
  }

  async function answer(request: HttpRequest, clientHost: string): Promise<Response> {
    // On other addresses, monitoring uses names that this process cannot know.
    if (isLoopback(hostname) && isForeignHost(request.url)) return text(403, "unknown host name; use localhost");
    const { pathname, searchParams } = new URL(request.url);
    if (request.method !== "GET" && request.method !== "HEAD") {
      return text(405, "only GET and HEAD", { allow: "GET, HEAD" });
    }
    const paths = ["/livez", "/readyz", "/healthz", "/metrics", ...Object.keys(source.lists ?? {})];
    if (!paths.includes(pathname)) return text(404, `not found; available paths: ${paths.join(", ")}`);
    if (pathname === "/livez") return short(await source.livez());
    if (pathname === "/readyz") return short(await source.readyz());
    const { headers } = request;
    const verdict = await access(headers.get("authorization"), clientHost, pathname);
    if (pathname === "/healthz") {
      const [{ ok, reasons }, ready, more] = await Promise.all([
        source.healthz(),
        source.readyz(),
        verdict === "allowed" && source.details(),
      ]);
      const details = more && { reasons, ...more };
      return json(ok ? 200 : 503, { healthy: ok, ready: ready.ok, ...details });
    }
    if (verdict === "unauthenticated") {
      return text(401, "authentication required", { "www-authenticate": 'Basic realm="kaas"' });
    }
    if (verdict === "denied") return text(403, "this needs Describe on the cluster");
    return pathname === "/metrics"
      ? metricsResponse(metrics(), headers.get("accept"), workerMetrics)
      : json(200, await source.lists![pathname](searchParams));
  }

  return {
    port: server.port,
    /** Stops the server. A client that does not read its response is not waited for. */
    close: () => server.close(CLOSE_MS),
  };
}

function short({ ok, reasons }: HealthVerdict): Response {
  return text(ok ? 200 : 503, ok ? "ok" : reasons.join("\n"));
}

function text(status: number, content: string, headers: Readonly<Record<string, string>> = {}): Response {
  return new Response(`${content}\n`, { status, headers: { "content-type": "text/plain; charset=utf-8", ...headers } });
}

function json(status: number, content: unknown): Response {
  const headers = { "content-type": "application/json", "cache-control": "no-store" };
  return new Response(`${JSON.stringify(content)}\n`, { status, headers });
}
