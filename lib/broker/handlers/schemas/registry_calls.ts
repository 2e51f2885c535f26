/** CallRegistry and ForwardRegistryCall. The registry's owner checks the rights of the caller. */

import { Buffer } from "node:buffer";
import { ErrorCode } from "../../../base/errors.ts";
import { BROKER_PRINCIPAL, userPrincipal } from "../../../base/principal.ts";
import { deferReply, type Handler } from "../../../network/server/handler.ts";
import {
  callRegistryRequest,
  callRegistryResponse,
  forwardRegistryCallRequest,
  forwardRegistryCallResponse,
} from "../../../protocol/messages/schema_registry.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import {
  MAX_REQUEST_BYTES,
  type RegistryCall,
  RegistryCode,
  RegistryError,
  type RegistryReply,
} from "../../../registry/api.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof callRegistryRequest>;
type Response = InputOf<typeof callRegistryResponse>;

export function callRegistryHandler(broker: Pick<Broker, "schemas">): Handler<Request, Response> {
  return {
    request: callRegistryRequest,
    response: callRegistryResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    async handle(request, context) {
      if (request.body.length > MAX_REQUEST_BYTES) {
        return responseOf(
          new RegistryError(RegistryCode.TOO_LARGE, `the request exceeds ${MAX_REQUEST_BYTES >> 20} MiB`).reply,
        );
      }
      return responseOf(await (await broker.schemas.service()).call(callOf(request), context));
    },
  };
}

export function forwardRegistryCallHandler(
  broker: Pick<Broker, "schemas">,
): Handler<ValueOf<typeof forwardRegistryCallRequest>, InputOf<typeof forwardRegistryCallResponse>> {
  return {
    request: forwardRegistryCallRequest,
    response: forwardRegistryCallResponse,
    betweenBrokers: true,
    handle({ user, isBroker, clientHost, ...request }) {
      const call = callOf(request);
      const caller = { principal: isBroker ? BROKER_PRINCIPAL : userPrincipal(user), clientHost };
      return deferReply(
        broker.schemas.service().then((service) => service.answerForwarded(call, caller))
          .then((reply) => ({ ...responseOf(reply), ...reply?.lasts })),
      );
    },
  };
}

function callOf({ method, path, body }: Request): RegistryCall {
  return { method, path, body: Buffer.from(body).toString() };
}

function responseOf(reply: RegistryReply | null): Response {
  if (reply === null) return { errorCode: ErrorCode.NOT_COORDINATOR, status: 0, body: new Uint8Array() };
  return { status: reply.status, body: Buffer.from(reply.body) };
}
