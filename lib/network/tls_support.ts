/** What the runtime's TLS can do. Loaded only if TLS is used. */

import { TLSSocket } from "node:tls";

/** False on Deno 2.6. Its `node:tls` cannot serve, nor check that an unvalidated server has its certificate's key. */
export const hasFullTls = "getPeerX509Certificate" in TLSSocket.prototype;
