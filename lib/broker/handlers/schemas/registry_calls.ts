/** CallRegistry and ForwardRegistryCall. The registry's owner checks the rights of the caller. */

import { Buffer } from "node:buffer";
import { ErrorCode } from "../../../base/errors.ts";
import { BROKER_PRINCIPAL, userPrincipal } from "../../../base/principal.ts";
import { deferReply, type Reply } from "../../../network/server/handler.ts";
import { forwardRegistryCallRequest, forwardRegistryCallResponse } from "../../../protocol/messages/schema_registry.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { MAX_REQUEST_BYTES, RegistryCode, RegistryError, type RegistryReply } from "../../../registry/api.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

export function callRegistry(broker: Broker): Handlers["CallRegistry"] {
  return async (call, { context }) =>
    Buffer.byteLength(call.body) > MAX_REQUEST_BYTES
      ? new RegistryError(RegistryCode.TOO_LARGE, `the request exceeds ${MAX_REQUEST_BYTES >> 20} MiB`).reply
      : await (await broker.schemas.service()).call(call, context);
}

export function answerForwarded(
  broker: Broker,
  { user, isBroker, clientHost, method, path, body }: ValueOf<typeof forwardRegistryCallRequest>,
): Reply<InputOf<typeof forwardRegistryCallResponse>> {
  const call = { method, path, body: Buffer.from(body).toString() };
  const caller = { principal: isBroker ? BROKER_PRINCIPAL : userPrincipal(user), clientHost };
  return deferReply(
    broker.schemas.service().then((service) => service.answerForwarded(call, caller))
      .then((reply) => ({ ...responseOf(reply), ...reply?.lasts })),
  );
}

function responseOf(reply: RegistryReply | null): InputOf<typeof forwardRegistryCallResponse> {
  if (reply === null) return { errorCode: ErrorCode.NOT_COORDINATOR, status: 0, body: new Uint8Array() };
  return { status: reply.status, body: Buffer.from(reply.body) };
}
