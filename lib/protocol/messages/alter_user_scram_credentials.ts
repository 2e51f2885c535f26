/** AlterUserScramCredentials (KIP-554): sets and deletes SCRAM credentials. */

import { array, bytes, int16, int32, int8, message, string, struct } from "../schema.ts";

export const alterUserScramCredentialsRequest = message(
  { name: "AlterUserScramCredentialsRequest", apiKey: 51, type: "request", versions: "0", flexible: "0+" },
  {
    deletions: array(struct({
      name: string(),
      mechanism: int8(),
    })),
    upsertions: array(struct({
      name: string(),
      mechanism: int8(),
      iterations: int32(),
      salt: bytes(),
      saltedPassword: bytes(),
    })),
  },
);

export const alterUserScramCredentialsResponse = message(
  { name: "AlterUserScramCredentialsResponse", apiKey: 51, type: "response", versions: "0", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    results: array(struct({
      user: string(),
      errorCode: int16(),
      errorMessage: string().nullable(),
    })),
  },
);
