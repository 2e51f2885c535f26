/**
 * A proxy before an API server that keeps what was asked of it, and how it answered: a test can say which of its rights a
 * program used. It listens on loopback alone, with the API server's own certificate.
 */

import type { KubeServer } from "./kube.ts";

/** One request, in the words of RBAC. */
export interface RecordedRequest {
  readonly verb: string;
  /** `""` for the core group. */
  readonly group: string;
  /** With its subresource, as rules have it: `kafkatopics/status`. */
  readonly resource: string;
  /** Null where the request names no object. */
  readonly name: string | null;
  readonly status: number;
}

export interface KubeRecorder {
  readonly url: string;
  /** Path of the certificate that it shows. */
  readonly certificate: string;
  readonly requests: readonly RecordedRequest[];
  close(): Promise<void>;
}

/** Starts the proxy before an API server of this machine. Where `forge` returns a body, that is the answer. */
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

/** What RBAC calls a request: `GET …/leases/x` is `get`, `GET …/leases` is `list`, with `watch=true` it is `watch`. */
function requestOf(method: string, { pathname, searchParams }: URL): Omit<RecordedRequest, "status"> {
  const match = /^\/(?:api|apis\/([^/]+))\/[^/]+(?:\/namespaces\/[^/]+)?\/([^/]+)(?:\/([^/]+))?(?:\/([^/]+))?$/.exec(
    pathname,
  );
  const [, group = "", resource = pathname, name, subresource] = match ?? [];
  const isWatch = ["true", "1"].includes(searchParams.get("watch") ?? "");
  // A list or watch of one object is one of a name, to RBAC.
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
