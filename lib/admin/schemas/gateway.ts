/** The schema registry over HTTP: authenticates, refuses web pages, and accounts for the memory of bodies. */

import { clientOf, limitReached, runAsClient } from "../../base/client.ts";
import { isForeignHost } from "../../base/ip_address.ts";
import { MemoryReservation } from "../../base/memory_budget.ts";
import type { HttpRequest, TextResponse } from "../../base/observability/http_handler.ts";
import { ANONYMOUS_PRINCIPAL } from "../../base/principal.ts";
import type { SchemaService } from "../../broker/schemas/schema_service.ts";
import type { RunningBroker } from "../../broker/start_broker.ts";
import type { ListenerSecurity } from "../../config/listener_security.ts";
import { CONTENT_TYPE, MAX_REQUEST_BYTES, refuseCall, RegistryCode, replyOfRefusal } from "../../registry/api.ts";
import type { LoginProof } from "../../security/authentication/accounts.ts";
import { bodyOf } from "../http/request_body.ts";
import type { RegistrySettings } from "./settings.ts";

/** These headers keep browsers from interpreting a schema as HTML or as a script. */
const HEADERS = { "content-type": CONTENT_TYPE, "x-content-type-options": "nosniff" };
const CHALLENGE = { ...HEADERS, "www-authenticate": 'Basic realm="kaas"' };
/** A page cannot send these content types to another origin without a CORS preflight request. */
const BODY_TYPE = /^application\/((vnd\.schemaregistry(\.v1)?\+)?json|octet-stream) *(;[^,]*)?$/i;
/** The names of containers and Services. Public DNS has none of them, but a neighbour on the network can claim any. */
const PRIVATE_NAME = /^[^.]+$|\.(svc|local|internal|localhost)\.?$/;
/** The names by which Docker's and Podman's containers reach the loopback address of their host. */
const CONTAINER_HOST = /^host\.(docker|containers)\.internal$/;
/** A response up to this length fits the socket's buffer, so it is not charged to its client. */
const SMALL_TEXT_LENGTH = 4096;
const ANONYMOUS: LoginProof = { principal: ANONYMOUS_PRINCIPAL };
const BOUND = "the bound on registry requests";

export class RegistryGateway {
  readonly #hosts: readonly string[];
  readonly #containerNames: RegExp;
  /** Spares most requests the parsing of their URL. */
  #lastOwnOrigin = "";

  constructor(
    private readonly broker: RunningBroker,
    private readonly service: SchemaService,
    { hosts, address }: RegistrySettings,
    private readonly loginListeners: readonly ListenerSecurity[],
    isLocal: boolean,
    private readonly admitsAnonymous: boolean,
  ) {
    this.#containerNames = isLocal ? CONTAINER_HOST : PRIVATE_NAME;
    const own = broker.advertised.map(({ host }) => host);
    this.#hosts = [...hosts, ...own, address?.hostname ?? "localhost"].map((name) => name.toLowerCase());
  }

  answer(request: HttpRequest, clientHost: string): Promise<TextResponse> {
    return runAsClient(clientHost, () => this.#answer(request, clientHost), this.broker.reportLimit);
  }

  async #answer(request: HttpRequest, clientHost: string): Promise<TextResponse> {
    const { authentication: { isSecured }, memory: { console: pool } } = this.broker;
    const { method, url } = request;
    const pathStart = url.indexOf("/", "https://".length);
    const isAnonymous = !isSecured ||
      (this.admitsAnonymous && request.headers.get("authorization") === null);
    try {
      if (isFromPage(request)) refuseCall("FOREIGN_ORIGIN", "requests from web pages are refused");
      // The host check prevents DNS rebinding. With authentication it is unnecessary: the attacker has no credentials.
      if (isAnonymous) this.#requireOwnHost(url.slice(0, pathStart));
      const proof = isAnonymous ? ANONYMOUS : await this.#logIn(request, clientHost);
      const caller = { principal: proof.principal, clientHost };
      const client = clientOf(caller);
      const hasBody = method === "POST" || method === "PUT";
      const body = hasBody ? await runAsClient(client, () => this.#bodyOf(request, client)) : "";
      if (proof.isValid?.() === false) refuseCall("UNAUTHENTICATED", "Unauthorized");
      const call = {
        method: method === "HEAD" ? "GET" : method,
        path: withClientHabits(url.slice(pathStart), request),
        body,
      };
      const { status, body: text } = await this.service.call(call, caller);
      if (text.length <= SMALL_TEXT_LENGTH) return { status, headers: HEADERS, text };
      if (!pool.admitsBriefly(client, text.length)) refuseCall("BUSY", "too many responses have not been read");
      pool.charge(client, text.length);
      return { status, headers: HEADERS, text, onSent: () => pool.charge(client, -text.length) };
    } catch (error) {
      const { status, body: text } = replyOfRefusal(error);
      return { status, headers: status === RegistryCode.UNAUTHENTICATED ? CHALLENGE : HEADERS, text };
    }
  }

  #requireOwnHost(origin: string): void {
    if (origin === this.#lastOwnOrigin) return;
    if (isForeignHost(origin, this.#hosts) && !this.#containerNames.test(URL.parse(origin)?.hostname ?? "")) {
      refuseCall("FOREIGN_ORIGIN", "the registry does not know this host name; allow it with --registry-host");
    }
    this.#lastOwnOrigin = origin;
  }

  async #logIn({ headers }: HttpRequest, clientHost: string): Promise<LoginProof> {
    const authorization = headers.get("authorization");
    const proof = authorization &&
      await this.broker.authentication.httpLogin(authorization, clientHost, this.loginListeners);
    return proof || refuseCall("UNAUTHENTICATED", "Unauthorized");
  }

  async #bodyOf(request: HttpRequest, client: string): Promise<string> {
    if (!BODY_TYPE.test(request.headers.get("content-type") ?? "")) {
      refuseCall("WRONG_CONTENT_TYPE", `expected the Content-Type ${CONTENT_TYPE} or application/json`);
    }
    const pool = this.broker.memory.console;
    const memory = new MemoryReservation(pool);
    let hasRoom = true;
    let isTooLarge = false;
    const body = await bodyOf(request, (size) => {
      hasRoom = pool.admits(client, size - memory.bytes);
      memory.resize(size, client);
      isTooLarge = size > MAX_REQUEST_BYTES;
      return hasRoom && !isTooLarge;
    }, BOUND);
    memory.release();
    if (!hasRoom) refuseCall("BUSY", "too many requests are being received");
    if (isTooLarge) limitReached(BOUND);
    return body ?? refuseCall("TOO_LARGE", `the request exceeds ${MAX_REQUEST_BYTES >> 20} MiB, or is too slow`);
  }
}

/** The registry has no pages, so one that seems to be of its own origin has had its host name pointed here. */
function isFromPage({ headers }: HttpRequest): boolean {
  return headers.get("origin") !== null || (headers.get("sec-fetch-site") ?? "none") !== "none";
}

/** Confluent's client for Node.js sends the same descriptors as that for Python, and counts their messages differently. */
function withClientHabits(path: string, { headers }: HttpRequest): string {
  if (!headers.get("confluent-client-version")?.startsWith("javascript/")) return path;
  return `${path}${path.includes("?") ? "&" : "?"}skipsMapEntries=true`;
}
