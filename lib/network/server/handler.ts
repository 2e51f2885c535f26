/**
 * A request handler is a request schema, a response schema and a function. Dispatch, ApiVersions and the API table in
 * docs/reference/compatibility.md are all derived from the list of handlers.
 *
 * The contract between a handler and its connection:
 * - Requests of one connection are handled in order. The next one starts when `handle` has returned or, if it returned
 *   a plain promise, when that has settled. A handler that has done its order-sensitive work but has no response yet
 *   returns {@link deferReply}, which lets the next request start.
 * - The frame, and so every `records` field, is valid only until then. A handler must copy any bytes that it keeps.
 * - Responses are sent in request order, regardless of when they become ready.
 */

import { type ErrorCode, errorName } from "../../base/errors.ts";
import type { Principal } from "../../base/principal.ts";
import type { Message } from "../../protocol/schema.ts";
import type { ClientLibrary } from "./client_library.ts";
import type { ConnectionWaits } from "./connection_waits.ts";
import type { Login } from "./login.ts";

/** A listener as advertised to clients. */
export interface ListenerInfo {
  readonly name: string;
  readonly advertisedHost: string;
  readonly advertisedPort: number;
}

/** State kept across the requests of a connection. */
export interface ConnectionState {
  /** From ApiVersions v3+ (KIP-511); null until the client sends it. */
  softwareName: string | null;
  softwareVersion: string | null;
  /** What these two stand for. */
  library?: ClientLibrary | null;
  readonly waits: ConnectionWaits;
  /** Whether the client is a member of a group, and takes this broker for its coordinator. */
  isGroupMember?: boolean;
  /** Absent if the request did not come through a listener. */
  login?: Login;
  clientPort?: number;
}

/** A request's header and connection. */
export interface RequestContext {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  readonly listener: ListenerInfo;
  /** The client's address, without its port. */
  readonly clientHost: string;
  /** Who sent the request. */
  readonly principal: Principal;
  /** Unique among the connections of this process. */
  readonly connectionId: number;
  readonly connectionState: ConnectionState;
  /**
   * Aborted when the handler should stop waiting. Either the client has disconnected, or the reason is {@link
   * CONNECTION_CLOSING} and a prompt response is still delivered.
   */
  readonly signal: AbortSignal;
  /**
   * Throttles the client for `ms` from when the response is ready (KIP-219). The response carries the throttle time,
   * and the connection starts no request during it. The largest value wins; 0 means none.
   */
  throttle(ms: number): void;
}

/** The abort reason when the broker will close the connection after writing the pending responses. */
export const CONNECTION_CLOSING = "the connection is closing";

/** Handles one API. `Req` is the decoded request, `Res` the response to encode. */
export interface Handler<Req, Res> {
  readonly request: Message<Req, unknown>;
  readonly response: Message<unknown, Res>;
  /**
   * Whether one reply may hold many megabytes. Such a request starts only when every earlier reply of its connection is
   * written, so that a connection holds one large reply at most.
   */
  readonly largeReplies?: boolean;
  /**
   * Whether the request starts only when every earlier reply of its connection is written, as all do in Kafka. A request
   * that depends on a log's end needs this. Otherwise its answer could be older than that of a waiting Fetch or Produce
   * before it, and the client would see the log shrink.
   */
  readonly waitsForEarlier?: boolean;
  /** With `largeReplies`: whether a response that finds no memory may be dropped, and the request handled again later. */
  readonly isRepeatable?: boolean;
  /** A top-level error after which clients retry. Replaces a large response while the client has far too many unread. */
  readonly overloadError?: ErrorCode;
  /** Whether most of a long request is records, which decoding does not copy. */
  readonly hasRecords?: boolean;
  /** Whether this is an inter-broker API, which is not advertised to clients. */
  readonly betweenBrokers?: boolean;
  /** Returns whether ApiVersions lists the API for this client. Default: true. */
  isListedFor?(context: RequestContext): boolean;
  /**
   * Handles a request. Returns null if the request has no response.
   *
   * @throws CloseConnection if the protocol has no other way to report the error.
   * @throws KafkaError to respond with its code, if the response has a top-level error code.
   */
  handle(request: Req, context: RequestContext): Reply<Res> | Promise<Reply<Res>>;
}

/** A handler of any API. */
// deno-lint-ignore no-explicit-any
export type AnyHandler = Handler<any, any>;

/** A handler's result: a response, null for none, a deferred result, or a response with a release callback. */
export type Reply<Res> = Res | null | DeferredReply<Res> | ReplyWithRelease<Res>;

/** A deferred result. Further requests of the connection are handled meanwhile. Created by {@link deferReply}. */
export class DeferredReply<Res> {
  constructor(readonly reply: Promise<Reply<Res>>) {}
}

/** A response that holds a resource until it is written. Created by {@link withRelease}. */
export class ReplyWithRelease<Res> {
  constructor(readonly response: Res, readonly release: () => void) {}
}

/** Releases the request's frame, lets the next request start, and responds when `reply` settles. */
export function deferReply<Res>(reply: Promise<Reply<Res>>): DeferredReply<Res> {
  return new DeferredReply(reply);
}

/** Calls `release` once, after `response` was written to the socket or the connection was closed. */
export function withRelease<Res>(response: Res, release: () => void): ReplyWithRelease<Res> {
  return new ReplyWithRelease(response, release);
}

/** Thrown by a handler to close the connection without a response. Earlier requests still get theirs. */
export class CloseConnection extends Error {
  override readonly name = "CloseConnection";

  /** `reason` is logged, together with the underlying `errorCode` if there is one. */
  constructor(reason: string, errorCode?: ErrorCode) {
    super(errorCode === undefined ? reason : `${reason} (${errorName(errorCode)})`);
  }
}
