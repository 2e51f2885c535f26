/**
 * SaslHandshake (KIP-43): chooses a mechanism. After v0, SASL tokens follow as bare frames; after v1, in
 * SaslAuthenticate.
 */

import { array, int16, message, string } from "../schema.ts";

export const saslHandshakeRequest = message(
  { name: "SaslHandshakeRequest", apiKey: 17, type: "request", versions: "0-1", flexible: "none" },
  {
    mechanism: string(),
  },
);

export const saslHandshakeResponse = message(
  { name: "SaslHandshakeResponse", apiKey: 17, type: "response", versions: "0-1", flexible: "none" },
  {
    errorCode: int16(),
    mechanisms: array(string()),
  },
);
