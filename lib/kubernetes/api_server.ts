/**
 * Loads the API server's address, CA and client credentials from a kubeconfig or the pod's service account, using
 * `@kubernetes/client-node`. The library is large, so only this file imports it, and only its config loader.
 */
import type { RequestOptions } from "node:https";
import { delimiter } from "node:path";
import { KubeConfig } from "@kubernetes/client-node";
import { KubeError } from "./api.ts";

export interface ApiServerOptions {
  /** Path of a kubeconfig. By default it is located as by kubectl. */
  readonly kubeconfig?: string | undefined;
  /** The kubeconfig context. Defaults to the current context. */
  readonly context?: string | undefined;
  /** The namespace. Defaults to that of the context or the pod. */
  readonly namespace?: string | undefined;
}

export interface ApiServer {
  readonly url: string;
  readonly namespace: string;
  /** Returns the certificates and headers for one request. Tokens rotate. */
  signed(): Promise<RequestOptions>;
}

const NAMESPACE_FILE = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

/**
 * Loads the connection settings without sending a request.
 * @throws {KubeError} when there is neither a kubeconfig nor a service account, or the context is unknown
 */
export function findApiServer(options: ApiServerOptions): ApiServer {
  const config = new KubeConfig();
  const inPod = options.kubeconfig === undefined && options.context === undefined && isInPod();
  if (!inPod && options.kubeconfig === undefined && !hasKubeconfig()) {
    const problem = "no kubeconfig found (KUBECONFIG or ~/.kube/config), and not running in a Kubernetes pod";
    throw new KubeError(0, "NoConfiguration", problem);
  }
  try {
    if (inPod) config.loadFromCluster();
    else if (options.kubeconfig !== undefined) config.loadFromFile(options.kubeconfig);
    else config.loadFromDefault();
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new KubeError(0, "NoConfiguration", `the kubeconfig cannot be read: ${why}`, { cause: error });
  }
  if (options.context !== undefined) config.setCurrentContext(options.context);
  const context = config.getContextObject(config.getCurrentContext());
  const url = config.getCurrentCluster()?.server;
  if (config.getCurrentCluster()?.skipTLSVerify === true) {
    throw new KubeError(
      0,
      "NotVerified",
      `the kubeconfig disables TLS verification for ${url} (insecure-skip-tls-verify), which kaas refuses; ` +
        "set certificate-authority or certificate-authority-data instead",
    );
  }
  if (context === null || url === undefined) {
    const known = config.getContexts().map(({ name }) => name).join(", ");
    const problem = `the kubeconfig has no context ${options.context ?? config.getCurrentContext()}; it has ${known}`;
    throw new KubeError(0, "NoContext", problem);
  }
  return {
    url,
    namespace: options.namespace ?? (inPod ? podNamespace() : context.namespace ?? "default"),
    async signed() {
      const request: RequestOptions = { headers: {} };
      await config.applyToHTTPSOptions(request);
      return request;
    },
  };
}

function isInPod(): boolean {
  return Deno.env.get("KUBERNETES_SERVICE_HOST") !== undefined && Deno.env.get("KUBECONFIG") === undefined;
}

function podNamespace(): string {
  return Deno.readTextFileSync(NAMESPACE_FILE).trim();
}

/**
 * Returns whether a kubeconfig exists. Without one, the library would fall back to an unrelated server on localhost.
 */
function hasKubeconfig(): boolean {
  const home = Deno.env.get("HOME") ?? Deno.env.get("USERPROFILE") ?? "";
  const paths = (Deno.env.get("KUBECONFIG") ?? `${home}/.kube/config`).split(delimiter);
  return paths.some((path) => {
    try {
      return path !== "" && Deno.statSync(path).isFile;
    } catch {
      return false;
    }
  });
}
