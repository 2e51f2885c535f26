/** SaslAuthenticate (KIP-152): one step of a SASL exchange. v1 session lifetime (KIP-368). */

import { bytes, int16, int64, message, string } from "../schema.ts";

export const saslAuthenticateRequest = message(
  { name: "SaslAuthenticateRequest", apiKey: 36, type: "request", versions: "0-2", flexible: "2+" },
  {
    authBytes: bytes(),
  },
);

export const saslAuthenticateResponse = message(
  { name: "SaslAuthenticateResponse", apiKey: 36, type: "response", versions: "0-2", flexible: "2+" },
  {
    errorCode: int16(),
    errorMessage: string().nullable(),
    authBytes: bytes(),
    sessionLifetimeMs: int64().since(1).default(0),
  },
);
