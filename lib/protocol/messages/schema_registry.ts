/** The API between brokers that carries calls of the schema registry's REST API. */

import { array, bool, bytes, int16, message, string } from "../schema.ts";

const only = { versions: "0", flexible: "0+" } as const;
/** The path includes the query. */
const call = { method: string(), path: string(), body: bytes() };
const reply = { errorCode: int16().default(0), status: int16(), body: bytes() };

/**
 * Passes a call to the broker that owns the registry; any other broker responds with NOT_COORDINATOR. The owner also
 * sends this request to the other brokers, to invalidate their cached replies.
 */
export const forwardRegistryCallRequest = message({
  name: "ForwardRegistryCallRequest",
  apiKey: 951,
  type: "request",
  ...only,
}, {
  ...call,
  user: string(),
  isBroker: bool(),
  clientHost: string(),
});
export const forwardRegistryCallResponse = message({
  name: "ForwardRegistryCallResponse",
  apiKey: 951,
  type: "response",
  ...only,
}, {
  ...reply,
  /** Empty unless the reply may be cached; see `Lasting` in `registry/api.ts`. */
  revision: string().tagged(0, 0),
  subjects: array(string()).tagged(1, 0),
});
