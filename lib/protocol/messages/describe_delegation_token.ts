/** DescribeDelegationToken (KIP-48): tokens by owner. v3 their requesters (KIP-373). */

import { array, bytes, int16, int32, int64, message, string, struct } from "../schema.ts";

export const describeDelegationTokenRequest = message(
  { name: "DescribeDelegationTokenRequest", apiKey: 41, type: "request", versions: "1-3", flexible: "2+" },
  {
    owners: array(struct({
      principalType: string(),
      principalName: string(),
    })).nullable(),
  },
);

export const describeDelegationTokenResponse = message(
  { name: "DescribeDelegationTokenResponse", apiKey: 41, type: "response", versions: "1-3", flexible: "2+" },
  {
    errorCode: int16(),
    tokens: array(struct({
      principalType: string(),
      principalName: string(),
      tokenRequesterPrincipalType: string().since(3),
      tokenRequesterPrincipalName: string().since(3),
      issueTimestamp: int64(),
      expiryTimestamp: int64(),
      maxTimestamp: int64(),
      tokenId: string(),
      hmac: bytes(),
      renewers: array(struct({
        principalType: string(),
        principalName: string(),
      })),
    })),
    throttleTimeMs: int32(),
  },
);
