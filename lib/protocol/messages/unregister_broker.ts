/** UnregisterBroker (KIP-631). */

import { int16, int32, message, string } from "../schema.ts";

export const unregisterBrokerRequest = message(
  { name: "UnregisterBrokerRequest", apiKey: 64, type: "request", versions: "0", flexible: "0+" },
  { brokerId: int32() },
);

export const unregisterBrokerResponse = message(
  { name: "UnregisterBrokerResponse", apiKey: 64, type: "response", versions: "0", flexible: "0+" },
  { throttleTimeMs: int32(), errorCode: int16(), errorMessage: string().nullable() },
);
