/**
 * A proxy before an API server that keeps what was asked of it, and how it answered: a test can say which of its rights a
 * program used. It listens on loopback alone, with the API server's own certificate.
 */

import { createServer, request as httpsRequest } from "node:https";
import type { AddressInfo } from "node:net";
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
  close(): void;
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
  const server = createServer({ cert, key }, (asked, answer) => {
    const { method, url, headers } = asked;
    const forged = forge(requestOf(method!, url!));
    if (forged !== null) return void asked.resume().on("end", () => answer.end(`${forged}\n`));
    const forward = httpsRequest({
      host: "127.0.0.1",
      port,
      method,
      path: url,
      headers: { ...headers, host: `127.0.0.1:${port}` },
      rejectUnauthorized: false,
    }, (answered) => {
      requests.push({ ...requestOf(method!, url!), status: answered.statusCode! });
      answer.writeHead(answered.statusCode!, answered.headers);
      answer.flushHeaders();
      answered.pipe(answer);
      answered.on("error", () => answer.destroy());
    });
    forward.on("error", () => answer.destroy());
    answer.on("close", () => forward.destroy());
    asked.pipe(forward);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const close = () => {
    server.close();
    server.closeAllConnections();
  };
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, certificate, requests, close };
}

/** What RBAC calls a request: `GET …/leases/x` is `get`, `GET …/leases` is `list`, with `watch=true` it is `watch`. */
function requestOf(method: string, url: string): Omit<RecordedRequest, "status"> {
  const { pathname, searchParams } = new URL(url, "http://localhost");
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
