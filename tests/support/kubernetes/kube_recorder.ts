/**
 * A proxy in front of an API server that records each request and its status, so that a test can tell which RBAC
 * permissions a program used. It listens only on loopback, with the API server's certificate.
 */

import type { KubeServer } from "./kube.ts";

/** A request, described by the fields of an RBAC rule. */
export interface RecordedRequest {
  readonly verb: string;
  /** `""` for the core group. */
  readonly group: string;
  /** Includes the subresource, as in RBAC rules: `kafkatopics/status`. */
  readonly resource: string;
  /** Null where the request names no object. */
  readonly name: string | null;
  readonly status: number;
}

export interface KubeRecorder {
  readonly url: string;
  /** The path of the proxy's TLS certificate. */
  readonly certificate: string;
  readonly requests: readonly RecordedRequest[];
  close(): Promise<void>;
}

/** Starts a proxy for a local API server. If `forge` returns a body, the proxy responds with that instead. */
export async function recordRequests(
  { port, kubeconfig }: KubeServer,
  forge: (request: Omit<RecordedRequest, "status">) => string | null = () => null,
): Promise<KubeRecorder> {
  const requests: RecordedRequest[] = [];
  const certificate = kubeconfig.replace(/[^/]*$/, "certs/apiserver.crt");
  const keyFile = certificate.replace(/crt$/, "key");
  const [cert, key] = await Promise.all([certificate, keyFile].map((path) => Deno.readTextFile(path)));
  const client = Deno.createHttpClient({ caCerts: [cert] });
  const closing = new AbortController();
  const { signal } = closing;
  const onError = (error: unknown) => new Response(String(error), { status: 502 });
  // Deno's `node:https` sometimes never finishes a response, which blocks the next response on that connection.
  const options = { hostname: "127.0.0.1", port: 0, cert, key, signal, onError, onListen() {} };
  const server = Deno.serve(options, async (request) => {
    const { method, headers } = request;
    const url = new URL(request.url);
    const body = request.body && await request.bytes();
    const asked = requestOf(method, url);
    const forged = forge(asked);
    if (forged !== null) return new Response(`${forged}\n`);
    url.port = String(port);
    const response = await fetch(url, { method, headers, body, client });
    requests.push({ ...asked, status: response.status });
    return response;
  });
  const close = async () => {
    closing.abort();
    client.close();
    await server.finished;
  };
  return { url: `https://127.0.0.1:${server.addr.port}`, certificate, requests, close };
}

/** Maps an HTTP request to RBAC terms: `GET …/leases/x` is `get`, and `GET …/leases` is `list` or `watch`. */
function requestOf(method: string, { pathname, searchParams }: URL): Omit<RecordedRequest, "status"> {
  const match = /^\/(?:api|apis\/([^/]+))\/[^/]+(?:\/namespaces\/[^/]+)?\/([^/]+)(?:\/([^/]+))?(?:\/([^/]+))?$/.exec(
    pathname,
  );
  const [, group = "", resource = pathname, name, subresource] = match ?? [];
  const isWatch = ["true", "1"].includes(searchParams.get("watch") ?? "");
  // RBAC treats a field selector on `metadata.name` as a resource name.
  const selected = /(?:^|,)metadata\.name=([^,]+)/.exec(searchParams.get("fieldSelector") ?? "")?.[1];
  const verbs: Record<string, string> = {
    GET: isWatch ? "watch" : name === undefined ? "list" : "get",
    POST: "create",
    PUT: "update",
    PATCH: "patch",
    DELETE: name === undefined ? "deletecollection" : "delete",
  };
  return {
    verb: verbs[method] ?? method,
    group,
    resource: subresource === undefined ? resource : `${resource}/${subresource}`,
    name: name ?? selected ?? null,
  };
}
