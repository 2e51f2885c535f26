/** SaslHandshake and SaslAuthenticate. The connection's `Login` answers them. */

import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import type { Handler, RequestContext } from "../../../network/server/handler.ts";
import type { Login } from "../../../network/server/login.ts";
import { saslAuthenticateRequest, saslAuthenticateResponse } from "../../../protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest, saslHandshakeResponse } from "../../../protocol/messages/sasl_handshake.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";

export function saslHandshakeHandler(): Handler<
  ValueOf<typeof saslHandshakeRequest>,
  InputOf<typeof saslHandshakeResponse>
> {
  return {
    request: saslHandshakeRequest,
    response: saslHandshakeResponse,
    handle: ({ mechanism }, context) => loginOf(context).chooseMechanism(mechanism, context.apiVersion),
  };
}

export function saslAuthenticateHandler(): Handler<
  ValueOf<typeof saslAuthenticateRequest>,
  InputOf<typeof saslAuthenticateResponse>
> {
  return {
    request: saslAuthenticateRequest,
    response: saslAuthenticateResponse,
    handle: ({ authBytes }, context) => loginOf(context).authenticate(authBytes, context.clientId),
  };
}

function loginOf({ connectionState: { login } }: RequestContext): Login {
  if (login === undefined) throw new KafkaError(ErrorCode.ILLEGAL_SASL_STATE);
  return login;
}
