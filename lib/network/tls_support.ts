/** What the runtime's TLS can do. Loaded only if TLS is used. */

import { TLSSocket } from "node:tls";

/** False on Deno 2.6, whose `node:tls` cannot serve, nor check that an unvalidated server has its private key. */
export const hasFullTls = "getPeerX509Certificate" in TLSSocket.prototype;
