/** Calls a request handler without a socket, but encodes and decodes the messages as a connection does. */

import { ANONYMOUS_PRINCIPAL } from "../../../lib/base/principal.ts";
import type { CheckingHandler } from "../../../lib/broker/handlers/shared/guard.ts";
import { ConnectionWaits } from "../../../lib/network/server/connection_waits.ts";
import { DeferredReply, ReplyWithRelease, type RequestContext } from "../../../lib/network/server/handler.ts";
import { decode, encode } from "../../../lib/protocol/codec.ts";
import type { InputOf, Message, ValueOf } from "../../../lib/protocol/schema.ts";
import { Writer } from "../../../lib/protocol/writer.ts";
import { noAuthorizer } from "./no_authorizer.ts";

/** Calls `handler` with API version `version`, as if the request came from the listener `advertised:19092`. */
export async function ask<Request extends Message<unknown, unknown>, Response extends Message<unknown, unknown>>(
  // deno-lint-ignore no-explicit-any
  handler: CheckingHandler<any, any>,
  messages: { readonly request: Request; readonly response: Response },
  version: number,
  input: InputOf<Request>,
  throttle: (ms: number) => void = () => {},
): Promise<ValueOf<Response>> {
  const request = decode(messages.request, version, bytesOf(messages.request, version, input));
  const context = { ...contextOf(messages.request.apiKey, version), throttle };
  let reply = await handler.handle(request, context, noAuthorizer.accessOf(context, "test"));
  while (reply instanceof DeferredReply || reply instanceof ReplyWithRelease) {
    reply = reply instanceof DeferredReply ? await reply.reply : reply.response;
  }
  return decode(messages.response, version, bytesOf(messages.response, version, reply)) as ValueOf<Response>;
}

function bytesOf(message: Message<unknown, unknown>, version: number, value: unknown): Uint8Array {
  const writer = new Writer();
  encode(message, version, value, writer);
  const bytes = new Uint8Array(writer.byteLength);
  let position = 0;
  for (const chunk of writer.finish()) {
    bytes.set(chunk, position);
    position += chunk.length;
  }
  return bytes;
}

function contextOf(apiKey: number, apiVersion: number): RequestContext {
  return {
    apiKey,
    apiVersion,
    correlationId: 1,
    clientId: "test",
    listener: { name: "PLAINTEXT", advertisedHost: "advertised", advertisedPort: 19092 },
    clientHost: "127.0.0.1",
    connectionId: 1,
    principal: ANONYMOUS_PRINCIPAL,
    connectionState: { softwareName: null, softwareVersion: null, waits: new ConnectionWaits() },
    signal: new AbortController().signal,
    throttle: () => {},
  };
}
