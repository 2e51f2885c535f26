/** CreateDelegationToken (KIP-48). v3 for another owner (KIP-373). */

import { array, bytes, int16, int32, int64, message, string, struct } from "../schema.ts";

export const createDelegationTokenRequest = message(
  { name: "CreateDelegationTokenRequest", apiKey: 38, type: "request", versions: "1-3", flexible: "2+" },
  {
    ownerPrincipalType: string().since(3).nullable(3),
    ownerPrincipalName: string().since(3).nullable(3),
    renewers: array(struct({
      principalType: string(),
      principalName: string(),
    })),
    maxLifetimeMs: int64(),
  },
);

export const createDelegationTokenResponse = message(
  { name: "CreateDelegationTokenResponse", apiKey: 38, type: "response", versions: "1-3", flexible: "2+" },
  {
    errorCode: int16(),
    principalType: string(),
    principalName: string(),
    tokenRequesterPrincipalType: string().since(3),
    tokenRequesterPrincipalName: string().since(3),
    issueTimestampMs: int64(),
    expiryTimestampMs: int64(),
    maxTimestampMs: int64(),
    tokenId: string(),
    hmac: bytes(),
    throttleTimeMs: int32(),
  },
);
