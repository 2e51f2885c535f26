/** ExpireDelegationToken (KIP-48): changes the expiry of a token, or removes it. */

import { bytes, int16, int32, int64, message } from "../schema.ts";

export const expireDelegationTokenRequest = message(
  { name: "ExpireDelegationTokenRequest", apiKey: 40, type: "request", versions: "1-2", flexible: "2+" },
  {
    hmac: bytes(),
    expiryTimePeriodMs: int64(),
  },
);

export const expireDelegationTokenResponse = message(
  { name: "ExpireDelegationTokenResponse", apiKey: 40, type: "response", versions: "1-2", flexible: "2+" },
  {
    errorCode: int16(),
    expiryTimestampMs: int64(),
    throttleTimeMs: int32(),
  },
);
