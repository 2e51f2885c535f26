/**
 * A Kubernetes API client over HTTPS, with the same verbs, error type and timeout for all resource kinds.
 * `api_server.ts` provides the address and credentials, and is loaded lazily.
 */
import process from "node:process";
import { exactJson, parseExactJson } from "../base/int64.ts";
import type { CertificateStore } from "../security/tls/certificate_watch.ts";
import {
  type DeletePreconditions,
  type FieldChange,
  type KubeApi,
  KubeError,
  type KubeList,
  type KubeObject,
  type ListOptions,
  type ResourceKind,
  type WatchEvent,
  type WatchOptions,
} from "./api.ts";
import type { ApiServer, ApiServerOptions } from "./api_server.ts";
import { dryRunResult, errorOf, eventOf, malformed, objectOf, pageOf, parseResponsePart } from "./responses.ts";

export interface KubeClientOptions extends ApiServerOptions {
  /** The timeout of each request, or page of a list. */
  readonly timeoutMs?: number;
}

/** Maximum size of a response or watch event. */
const MAX_ANSWER_BYTES = 64 << 20;
/** The API server's own limit. A list may take 30 s, and so may each admission webhook. */
const DEFAULT_TIMEOUT_MS = 60_000;
/** Objects in one page of a list, as with `kubectl`. */
const PAGE_SIZE = 500;
/** The API server ends a watch after this time. Until then it may send nothing, not even a bookmark. */
const WATCH_TIMEOUT_S = 120;
/** A watch that is silent for longer than the API server would let it run has lost its connection. */
const WATCH_SILENCE_MS = WATCH_TIMEOUT_S * 1000 + 30_000;

/**
 * Creates a client from a kubeconfig (`KUBECONFIG`, `~/.kube/config`) or, inside a pod, from the service account. Sends
 * no request.
 * @throws {KubeError} when neither exists, or the context is unknown
 */
export async function connectToKubernetes(
  options: KubeClientOptions = {},
): Promise<KubeApi & Pick<KubeClient, "certificateStores" | "withTimeout">> {
  const { findApiServer } = await loadLibrary();
  return new KubeClient(new Connections(findApiServer(options)), options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
}

/** Imports `api_server.ts`, suppressing a deprecation warning from a transitive dependency. */
async function loadLibrary() {
  const before = process.noDeprecation;
  process.noDeprecation = true;
  try {
    return await import("./api_server.ts");
  } finally {
    process.noDeprecation = before;
  }
}

interface Call {
  readonly method: string;
  readonly path: string;
  readonly query?: Readonly<Record<string, string | undefined>>;
  readonly body?: unknown;
  readonly contentType?: string;
}

/** The connections to an API server, which its clients share. */
class Connections {
  #http: Deno.HttpClient | null = null;
  /** The certificates with which `#http` was made. */
  #certificates: { readonly ca: unknown; readonly cert: unknown } | null = null;
  readonly certificateStores: readonly CertificateStore[] = [
    { source: "the Kubernetes client", use: "trusted", pem: () => pem(this.#certificates?.ca ?? "") },
    { source: "the Kubernetes client", use: "presented", pem: () => pem(this.#certificates?.cert ?? "") },
  ];

  constructor(readonly server: ApiServer) {}

  /** Sends a request. Resolves when the response headers arrive. */
  async send({ method, path, query, body, contentType }: Call, signal: AbortSignal): Promise<Response> {
    const url = new URL(`${this.server.url.replace(/\/$/, "")}${path}`);
    for (const [name, value] of Object.entries(query ?? {})) if (value !== undefined) url.searchParams.set(name, value);
    const { ca, cert, key, headers } = await this.server.signed();
    this.#certificates ??= { ca, cert };
    this.#http ??= Deno.createHttpClient({
      // With HTTP/2, all requests would keep using a connection that has gone silent, until TCP gives up.
      http2: false,
      caCerts: ca === undefined ? [] : [pem(ca)],
      ...(cert === undefined || key === undefined ? {} : { cert: pem(cert), key: pem(key) }),
    });
    return await fetch(url, {
      method,
      headers: {
        ...headers as Record<string, string>,
        accept: "application/json",
        ...(body === undefined ? {} : { "content-type": contentType ?? "application/json" }),
      },
      body: body === undefined ? undefined : exactJson(body),
      signal,
      redirect: "error",
      client: this.#http,
    });
  }
}

/** Implements {@link KubeApi} with `fetch`. */
class KubeClient implements KubeApi {
  constructor(
    private readonly connections: Connections,
    private readonly timeoutMs: number,
    private readonly signals: readonly AbortSignal[] = [],
  ) {}

  get certificateStores(): readonly CertificateStore[] {
    return this.connections.certificateStores;
  }

  /** Returns a client with another timeout. */
  withTimeout(timeoutMs: number): KubeApi {
    return new KubeClient(this.connections, timeoutMs, this.signals);
  }

  until(signal: AbortSignal): KubeApi {
    return new KubeClient(this.connections, this.timeoutMs, [...this.signals, signal]);
  }

  get namespace(): string {
    return this.connections.server.namespace;
  }

  async get(kind: ResourceKind, name: string): Promise<KubeObject | null> {
    try {
      return objectOf(kind, name, await this.#ask({ method: "GET", path: this.#path(kind, name) }));
    } catch (error) {
      if (error instanceof KubeError && error.status === 404) return null;
      throw error;
    }
  }

  async list(kind: ResourceKind, { labelSelector, fieldSelector }: ListOptions = {}): Promise<KubeList> {
    const items: KubeObject[] = [];
    let next: string | undefined;
    while (true) {
      const query = { labelSelector, fieldSelector, limit: String(PAGE_SIZE), continue: next };
      const page = pageOf(kind, await this.#ask({ method: "GET", path: this.#path(kind), query }));
      for (const item of page.items) items.push(item);
      // All pages show the same version. If that expires meanwhile, the next page fails with 410.
      if (page.next === undefined) return { items, resourceVersion: page.resourceVersion };
      if (page.next === next) throw malformed("a page of a list refers to itself");
      next = page.next;
    }
  }

  async create(kind: ResourceKind, object: KubeObject): Promise<KubeObject> {
    return objectOf(kind, object.metadata.name, await this.#ask(this.#createCall(kind, object)));
  }

  replace(kind: ResourceKind, object: KubeObject): Promise<KubeObject> {
    return this.#put(kind, object, "");
  }

  replaceStatus(kind: ResourceKind, object: KubeObject): Promise<KubeObject> {
    return this.#put(kind, object, "/status");
  }

  async apply(kind: ResourceKind, object: KubeObject, fieldManager: string): Promise<KubeObject> {
    return objectOf(kind, object.metadata.name, await this.#ask(this.#applyCall(kind, object, fieldManager)));
  }

  async setField(kind: ResourceKind, name: string, change: FieldChange): Promise<void> {
    objectOf(kind, name, await this.#ask(this.#setFieldCall(kind, name, change)));
  }

  readonly dryRun: KubeApi["dryRun"] = {
    create: (...args) => this.#dryRun(this.#createCall(...args)),
    apply: (...args) => this.#dryRun(this.#applyCall(...args)),
    setField: (...args) => this.#dryRun(this.#setFieldCall(...args)),
  };

  async delete(kind: ResourceKind, name: string, preconditions?: DeletePreconditions): Promise<boolean> {
    const body = { apiVersion: "v1", kind: "DeleteOptions", propagationPolicy: "Background", preconditions };
    try {
      await this.#ask({ method: "DELETE", path: this.#path(kind, name), body });
      return true;
    } catch (error) {
      if (error instanceof KubeError && error.status === 404) return false;
      throw error;
    }
  }

  async watch(kind: ResourceKind, options: WatchOptions, onEvent: (event: WatchEvent) => void): Promise<void> {
    const { labelSelector, fieldSelector, resourceVersion, signal } = options;
    const query = {
      watch: "true",
      allowWatchBookmarks: "true",
      timeoutSeconds: String(WATCH_TIMEOUT_S),
      labelSelector,
      fieldSelector,
      resourceVersion,
    };
    const giveUp = new AbortController();
    const end = () => giveUp.abort();
    signal?.addEventListener("abort", end, { once: true });
    let silence = setTimeout(end, WATCH_SILENCE_MS);
    try {
      const answer = await this.connections.send({ method: "GET", path: this.#path(kind), query }, giveUp.signal);
      if (answer.status !== 200) throw errorOf(answer.status, await textOf(answer));
      options.onOpen?.();
      for await (const line of linesOf(answer)) {
        if (signal?.aborted) return;
        clearTimeout(silence);
        silence = setTimeout(end, WATCH_SILENCE_MS);
        onEvent(eventOf(kind, parseExactJson(line)));
      }
    } catch (error) {
      if (error instanceof KubeError) throw error;
      if (!signal?.aborted) {
        throw new KubeError(0, "Broken", `the watch was interrupted: ${messageOf(error)}`, { cause: error });
      }
    } finally {
      clearTimeout(silence);
      signal?.removeEventListener("abort", end);
      giveUp.abort();
    }
  }

  async #put(kind: ResourceKind, body: KubeObject, suffix: string): Promise<KubeObject> {
    const { name } = body.metadata;
    return objectOf(kind, name, await this.#ask({ method: "PUT", path: this.#path(kind, name) + suffix, body }));
  }

  async #dryRun(call: Call): Promise<void> {
    parseResponsePart(dryRunResult, await this.#ask({ ...call, query: { ...call.query, dryRun: "All" } }));
  }

  #createCall(kind: ResourceKind, body: KubeObject): Call {
    return { method: "POST", path: this.#path(kind), body };
  }

  #applyCall(kind: ResourceKind, body: KubeObject, fieldManager: string): Call {
    return {
      method: "PATCH",
      path: this.#path(kind, body.metadata.name),
      query: { fieldManager, force: "true" },
      body,
      contentType: "application/apply-patch+yaml",
    };
  }

  #setFieldCall(kind: ResourceKind, name: string, { path, value, fieldManager, subresource }: FieldChange): Call {
    return {
      method: "PATCH",
      path: this.#path(kind, name) + (subresource === undefined ? "" : `/${subresource}`),
      query: { fieldManager, fieldValidation: "Strict" },
      body: [{ op: "add", path, value }],
      contentType: "application/json-patch+json",
    };
  }

  #path({ group, version, plural, namespaced }: ResourceKind, name?: string): string {
    const base = group === "" ? `/api/${version}` : `/apis/${group}/${version}`;
    const scope = namespaced ? `/namespaces/${encodeURIComponent(this.namespace)}` : "";
    return `${base}${scope}/${plural}${name === undefined ? "" : `/${encodeURIComponent(name)}`}`;
  }

  async #ask(call: Call): Promise<unknown> {
    const timeout = AbortSignal.timeout(this.timeoutMs);
    try {
      const answer = await this.connections.send(call, AbortSignal.any([timeout, ...this.signals]));
      const text = await textOf(answer);
      if (!answer.ok) throw errorOf(answer.status, text);
      return parseExactJson(text);
    } catch (error) {
      if (error instanceof KubeError) throw error;
      const why = timeout.aborted ? `no response within ${this.timeoutMs} ms` : messageOf(error);
      throw new KubeError(0, "NoAnswer", `${this.connections.server.url}: ${why}`, { cause: error });
    }
  }
}

function pem(value: unknown): string {
  return value instanceof Uint8Array ? new TextDecoder().decode(value) : String(value);
}

async function textOf(answer: Response): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of answer.body ?? []) {
    text += decoder.decode(chunk, { stream: true });
    if (text.length > MAX_ANSWER_BYTES) throw new Error(`response exceeds ${MAX_ANSWER_BYTES} bytes`);
  }
  return text;
}

/** Yields the non-empty lines of a response as they arrive. */
async function* linesOf(answer: Response): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of answer.body ?? []) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop()!;
    if (rest.length > MAX_ANSWER_BYTES) throw new Error(`watch event exceeds ${MAX_ANSWER_BYTES} bytes`);
    yield* lines.filter((line) => line !== "");
  }
}

/** Returns an error's message with its causes, because the outermost message of a failed fetch is generic. */
function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? `${error.message}: ${messageOf(error.cause)}` : error.message;
}
