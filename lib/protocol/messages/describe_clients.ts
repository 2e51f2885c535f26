/** DescribeClients, an API of kaas: who uses one broker, and how much. */

import { array, float64, int16, int32, message, string, struct } from "../schema.ts";

export const describeClientsRequest = message(
  { name: "DescribeClientsRequest", apiKey: 905, type: "request", versions: "0", flexible: "0+" },
  {
    /** Lists only the clients of this topic, and counts only its records. */
    topic: string().nullable(0).default(null),
  },
);

export const describeClientsResponse = message(
  { name: "DescribeClientsResponse", apiKey: 905, type: "response", versions: "0", flexible: "0+" },
  {
    errorCode: int16().default(0),
    errorMessage: string().nullable(0).default(null),
    clients: array(struct({
      user: string(),
      clientId: string(),
      address: string(),
      /** The name and version of KIP-511; empty if the client has sent none. */
      library: string(),
      connections: int32(),
      bytesInPerSecond: float64(),
      bytesOutPerSecond: float64(),
      /** The delay that a quota has lately imposed on a request. */
      throttleMs: int32(),
      /** Those that it has used in the last minute, the busiest first. */
      topics: array(string()),
    })),
  },
);
