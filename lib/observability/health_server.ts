/**
 * HTTP health checks. `GET /livez`, `/readyz` and `/healthz` return 200, or 503 with reasons. Additional paths return
 * JSON. They run on the main event loop, so a hung process does not respond.
 */

/** The result of a check. `reasons` is empty if `ok`. */
export interface HealthVerdict {
  readonly ok: boolean;
  readonly reasons: readonly string[];
}

/** The checks, evaluated for each request. */
export interface HealthSource {
  livez(): HealthVerdict;
  readyz(): HealthVerdict;
  healthz(): HealthVerdict;
  /** Returns additional fields for `/healthz`. */
  details(): Readonly<Record<string, unknown>>;
  /** Further paths, such as `/partitions`; each gets the query. */
  readonly lists?: Readonly<Record<string, (query: URLSearchParams) => unknown>>;
}

export interface HealthAddress {
  readonly hostname: string;
  readonly port: number;
}

/** Serves until it is closed. @throws {Error} when the address cannot be listened on */
export function serveHealth({ hostname, port }: HealthAddress, source: HealthSource) {
  let server: Deno.HttpServer<Deno.NetAddr>;
  try {
    server = Deno.serve({ hostname, port, onListen: () => {}, onError: () => text(500, "failed") }, answer);
  } catch (error) {
    throw new Error(`health checks cannot listen on ${hostname}:${port}`, { cause: error });
  }

  function answer(request: Request): Response {
    const { pathname, searchParams } = new URL(request.url);
    if (request.method !== "GET" && request.method !== "HEAD") {
      return text(405, "only GET and HEAD", { allow: "GET, HEAD" });
    }
    switch (pathname) {
      case "/livez":
        return short(source.livez());
      case "/readyz":
        return short(source.readyz());
      case "/healthz": {
        const { ok, reasons } = source.healthz();
        const ready = source.readyz();
        return json(ok ? 200 : 503, { healthy: ok, ready: ready.ok, reasons, ...source.details() });
      }
      default: {
        const list = Object.hasOwn(source.lists ?? {}, pathname) ? source.lists![pathname] : undefined;
        if (list !== undefined) return json(200, list(searchParams));
        const paths = ["/livez", "/readyz", "/healthz", ...Object.keys(source.lists ?? {})].join(", ");
        return text(404, `not found; available paths: ${paths}`);
      }
    }
  }

  return {
    port: server.addr.port,
    /** Stops the server. Resolves when no request is in flight. */
    close: () => server.shutdown(),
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
