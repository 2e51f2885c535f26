/**
 * Turns a frame into a response: finds the handler for the API and version, decodes the request, runs the handler, and
 * encodes the result.
 *
 * As in Apache Kafka, a bad request affects only its own client:
 * - An unsupported ApiVersions version gets a version 0 response with UNSUPPORTED_VERSION and the supported range. The
 *   body is ignored and the connection stays open (KIP-511).
 * - Any other unknown API or version, a malformed frame, or {@link CloseConnection} closes the connection and logs one
 *   line.
 * - Trailing bytes after the body are ignored: librdkafka's Metadata request for all topics has some.
 * - If a handler fails, the response carries a top-level error code. If it has no such field, the connection is closed.
 *
 * Sockets, ordering, memory and bytes in flight are handled by the connection.
 */

import type { Clock } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { Principal } from "../../base/principal.ts";
import { decodeFront, encode, MalformedFrame } from "../../protocol/codec.ts";
import {
  parseRequestHeader,
  type RequestHeader,
  type RequestHeaderVersion,
  requestHeaderVersion,
  responseHeaderVersion,
  writeResponseHeader,
} from "../../protocol/header.ts";
import { apiVersionsRequest, unsupportedApiVersions } from "../../protocol/messages/api_versions.ts";
import { saslAuthenticateRequest } from "../../protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest } from "../../protocol/messages/sasl_handshake.ts";
import { type AnyMessage, defaultOf, isPresent } from "../../protocol/schema.ts";
import type { Writer } from "../../protocol/writer.ts";
import {
  type AnyHandler,
  CloseConnection,
  type ConnectionState,
  Later,
  type ListenerInfo,
  Releasing,
  type Reply,
  type RequestContext,
} from "./handler.ts";
import type { SaslReply } from "./login.ts";

/** Clients that have not logged in can cause log lines too. */
const MAX_LOGGED_ID_LENGTH = 256;

/** An exchange's view of its connection. */
export interface ExchangeOwner {
  readonly listener: ListenerInfo;
  readonly clientHost: string;
  readonly principal: Principal;
  readonly connectionId: number;
  readonly connectionState: ConnectionState;
  readonly signal: AbortSignal;
  /** Called when a pending exchange settles or releases its frame. */
  exchangeMoved(exchange: Exchange): void;
  /** Starts no further request for `ms`. */
  throttle(ms: number): void;
}

/** Sees each request that has reached its handler, when its response is encoded or turns out not to be needed. */
export interface RequestObserver {
  readonly clock: Pick<Clock, "monotonicMs">;
  answered(exchange: Exchange): void;
}

/** Measures request processing time. */
export interface RequestMeter {
  /** Returns whether any client's time needs to be measured. */
  isActive(): boolean;
  nowMs(): number;
  /** Records `ms` of processing time. Returns the client's throttle time in ms. */
  spent(context: RequestContext, ms: number): number;
}

/**
 * The state of an exchange: `pending` waits for its handler, `ready` has a response, `silent` needs none, `fatal`
 * closes the connection.
 */
export type ExchangeState = "pending" | "ready" | "silent" | "fatal";

/** One request and its reply. Handlers receive this object as their context. */
export class Exchange implements RequestContext {
  state: ExchangeState = "pending";
  /** Whether the handler still needs the frame, so that no further request may start. */
  usesFrame = false;
  response: unknown = null;
  /** Version in which the response is written. */
  responseVersion: number;
  release: (() => void) | null = null;
  /** The client's throttle time. */
  throttleMs = 0;
  /** The length of the request frame; 0 until the request starts. */
  requestBytes = 0;
  /** When the request started, in monotonic ms; NaN if it is not observed. */
  startedMs = NaN;
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  readonly bodyOffset: number;
  readonly principal: Principal;
  /** Whether request and response are SASL tokens without a header. */
  isBareToken = false;

  constructor(readonly owner: ExchangeOwner, readonly handler: AnyHandler, header: RequestHeader) {
    this.apiKey = header.apiKey;
    this.apiVersion = header.apiVersion;
    this.responseVersion = header.apiVersion;
    this.correlationId = header.correlationId;
    this.clientId = header.clientId;
    this.bodyOffset = header.bodyOffset;
    this.principal = owner.principal;
  }

  get listener(): ListenerInfo {
    return this.owner.listener;
  }

  get clientHost(): string {
    return this.principal.clientHost ?? this.owner.clientHost;
  }

  get connectionId(): number {
    return this.owner.connectionId;
  }

  get connectionState(): ConnectionState {
    return this.owner.connectionState;
  }

  get signal(): AbortSignal {
    return this.owner.signal;
  }

  throttle(ms: number): void {
    if (ms > this.throttleMs) this.throttleMs = ms;
  }
}

/** Routes requests to their handlers. */
export class Dispatcher {
  observer: RequestObserver | null = null;
  readonly #handlers: (AnyHandler | undefined)[] = [];
  readonly #logger: Logger;
  readonly #meter: RequestMeter | null;

  constructor(handlers: readonly AnyHandler[], logger: Logger, meter: RequestMeter | null = null) {
    for (const handler of handlers) this.#handlers[handler.request.apiKey] = handler;
    this.#logger = logger;
    this.#meter = meter;
  }

  readonly #headerVersionOf = (apiKey: number, apiVersion: number): RequestHeaderVersion => {
    const handler = this.#handlers[apiKey];
    // A future ApiVersions version may have an unknown header, so read only the version 1 prefix.
    if (handler === undefined || !handler.request.hasVersion(apiVersion)) return 1;
    return requestHeaderVersion(handler.request, apiVersion);
  };

  /** Creates the exchange for a frame. Logs and returns null if the request cannot be served. */
  open(frame: Uint8Array, owner: ExchangeOwner): Exchange | null {
    let header: RequestHeader;
    try {
      header = parseRequestHeader(frame, this.#headerVersionOf);
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error;
      this.#logger.warn("connection closed: malformed request header", {
        ...(frame.length >= 4 ? frontOf(frame) : {}),
        ...sourceOf(owner),
        error: error.message,
      });
      return null;
    }
    const handler = this.#handlers[header.apiKey];
    if (handler === undefined) {
      this.#refuse("connection closed: unknown API", header, owner);
      return null;
    }
    const exchange = new Exchange(owner, handler, header);
    if (handler.request.hasVersion(header.apiVersion)) return exchange;
    if (header.apiKey !== apiVersionsRequest.apiKey) {
      this.#refuse("connection closed: unsupported version", header, owner, handler.request);
      return null;
    }
    exchange.responseVersion = 0;
    exchange.response = unsupportedApiVersions(handler.request);
    exchange.state = "ready";
    return exchange;
  }

  /** Creates the exchange for a frame that holds only a SASL token. */
  openBareToken(owner: ExchangeOwner): Exchange {
    const { apiKey } = saslAuthenticateRequest;
    const header = { apiKey, apiVersion: 0, correlationId: 0, clientId: null, bodyOffset: 0 };
    return Object.assign(new Exchange(owner, this.#handlers[apiKey]!, header), { isBareToken: true });
  }

  /** Runs the handler of an exchange that {@link open} left pending. */
  run(exchange: Exchange, frame: Uint8Array): void {
    if (this.observer !== null) exchange.startedMs = this.observer.clock.monotonicMs();
    const meter = this.#meter;
    if (meter === null || !meter.isActive() || isLoggingIn(exchange)) return this.#run(exchange, frame, null);
    const startMs = meter.nowMs();
    this.#run(exchange, frame, () => exchange.throttle(meter.spent(exchange, meter.nowMs() - startMs)));
  }

  /** Decodes and handles the request. Calls `measured` when the handler returns, possibly before it has a response. */
  #run(exchange: Exchange, frame: Uint8Array, measured: (() => void) | null): void {
    const { handler } = exchange;
    let request: unknown;
    try {
      request = exchange.isBareToken
        ? { authBytes: frame }
        : decodeFront(handler.request, exchange.apiVersion, frame, exchange.bodyOffset);
    } catch (error) {
      if (!(error instanceof MalformedFrame)) return this.#fail(exchange, error);
      this.#refuse("connection closed: malformed request", exchange, exchange.owner, handler.request, error.message);
      exchange.state = "fatal";
      return;
    }
    let outcome: Reply<unknown> | Promise<Reply<unknown>>;
    try {
      outcome = handler.handle(request, exchange);
    } catch (error) {
      return this.#fail(exchange, error);
    }
    measured?.();
    if (outcome instanceof Promise) {
      exchange.usesFrame = true;
      this.#await(exchange, outcome);
    } else {
      this.#take(exchange, outcome);
    }
  }

  /** Writes the response frame of a ready exchange. On failure, writes nothing and returns false. */
  write(exchange: Exchange, writer: Writer): boolean {
    const isWritten = this.#tryWrite(exchange, writer) ||
      (this.#answerError(exchange, ErrorCode.UNKNOWN_SERVER_ERROR) && this.#tryWrite(exchange, writer));
    if (!Number.isNaN(exchange.startedMs)) this.observer?.answered(exchange);
    return isWritten;
  }

  #tryWrite(exchange: Exchange, writer: Writer): boolean {
    const { handler: { response }, responseVersion } = exchange;
    writer.beginFrame();
    try {
      if (exchange.isBareToken) writer.raw((exchange.response as SaslReply).authBytes);
      else {
        writeResponseHeader(writer, exchange.correlationId, responseHeaderVersion(response, responseVersion));
        encode(response, responseVersion, exchange.response, writer);
      }
      writer.endFrame();
      return true;
    } catch (error) {
      writer.abandonFrame();
      this.#logger.error("cannot encode response", { ...described(exchange), error });
      return false;
    }
  }

  #take(exchange: Exchange, reply: Reply<unknown>): void {
    if (reply instanceof Later) return this.#await(exchange, reply.reply);
    if (reply === null) {
      exchange.state = "silent";
      this.observer?.answered(exchange);
    } else if (reply instanceof Releasing) {
      exchange.release = reply.release;
      exchange.response = reply.response;
      exchange.state = "ready";
    } else {
      exchange.response = reply;
      exchange.state = "ready";
    }
    if (exchange.throttleMs > 0) this.#throttle(exchange);
  }

  #throttle({ owner, handler, response, throttleMs }: Exchange): void {
    if (response !== null && handler.response.members.some(({ name }) => name === "throttleTimeMs")) {
      (response as { throttleTimeMs: number }).throttleTimeMs = throttleMs;
    }
    owner.throttle(throttleMs);
  }

  #await(exchange: Exchange, reply: Promise<Reply<unknown>>): void {
    reply.then((settled) => {
      exchange.usesFrame = false;
      this.#take(exchange, settled);
      exchange.owner.exchangeMoved(exchange);
    }, (error) => {
      exchange.usesFrame = false;
      this.#fail(exchange, error);
      exchange.owner.exchangeMoved(exchange);
    });
  }

  #fail(exchange: Exchange, error: unknown): void {
    if (error instanceof CloseConnection) {
      this.#logger.info("connection closed", { ...described(exchange), error: error.message });
      exchange.state = "fatal";
      return;
    }
    const known = error instanceof KafkaError;
    if (!known) this.#logger.error("a request handler failed", { ...described(exchange), error });
    this.#answerError(exchange, known ? error.code : ErrorCode.UNKNOWN_SERVER_ERROR);
  }

  /** Sets a response with only an error code. Without such a field, marks the exchange fatal and returns false. */
  #answerError(exchange: Exchange, errorCode: ErrorCode): boolean {
    const response = errorResponse(exchange.handler.response, exchange.responseVersion, errorCode);
    exchange.response = response;
    exchange.state = response === null ? "fatal" : "ready";
    return response !== null;
  }

  #refuse(
    message: string,
    request: { readonly apiKey: number; readonly apiVersion: number; readonly clientId: string | null },
    owner: ExchangeOwner,
    schema?: AnyMessage,
    error?: string,
  ): void {
    this.#logger.warn(message, {
      api: schema === undefined ? request.apiKey : apiName(schema),
      version: request.apiVersion,
      clientId: request.clientId?.slice(0, MAX_LOGGED_ID_LENGTH) ?? null,
      ...sourceOf(owner),
      error,
    });
  }
}

/** Log-in requests have no quota: all clients and brokers are anonymous at that point, and would share a quota. */
function isLoggingIn({ apiKey, connectionState: { login } }: Exchange): boolean {
  return login?.isPending || apiKey === saslHandshakeRequest.apiKey || apiKey === saslAuthenticateRequest.apiKey;
}

/** Returns a response with a top-level error code and defaults elsewhere; null if it has no such field. */
function errorResponse(response: AnyMessage, version: number, errorCode: ErrorCode): Record<string, unknown> | null {
  const top = response.members.find(({ name }) => name === "errorCode");
  if (top === undefined || !isPresent(top.spec, version)) return null;
  const values = Object.fromEntries(response.members.map(({ name, spec }) => [name, defaultOf(spec)]));
  values.errorCode = errorCode;
  return values;
}

function described(exchange: Exchange): Record<string, unknown> {
  const { handler: { request }, apiVersion, clientId, owner } = exchange;
  return { api: apiName(request), version: apiVersion, clientId, ...sourceOf(owner) };
}

function sourceOf({ connectionId, clientHost, listener }: ExchangeOwner): Record<string, unknown> {
  return { connection: connectionId, client: clientHost, listener: listener.name };
}

/** Returns the API key and version of a frame with a malformed header. */
function frontOf(frame: Uint8Array): Record<string, unknown> {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength);
  return { api: view.getInt16(0), version: view.getInt16(2) };
}

/** Returns the name of a request's API, such as `Produce`. */
export function apiName({ name }: AnyMessage): string {
  return name.replace(/Request$/, "");
}
