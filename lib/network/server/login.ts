/** What a connection needs to know about authentication. `lib/security/authentication/` implements it. */

import type { ErrorCode } from "../../base/errors.ts";
import type { Principal } from "../../base/principal.ts";

/** The TLS server name by which a broker announces that it will authenticate without a certificate. */
export const BROKER_SERVER_NAME = "kaas-broker.invalid";

/** The outcome of a TLS handshake. Certificates are DER. */
export interface TlsSession {
  /** The client's certificates, its own first. They have not been validated. */
  readonly clientChain: readonly Uint8Array[];
  readonly serverCertificate: Uint8Array;
  readonly serverName: string | null;
}

/** Runs a TLS handshake, and awaits `turn` before each step that may be expensive. */
export type TlsHandshake = (turn: () => Promise<void>) => Promise<TlsSession>;

/** The body of a SaslAuthenticate response. */
export interface SaslReply {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
  readonly authBytes: Uint8Array;
  readonly sessionLifetimeMs: number;
}

/** The authentication state of one connection. Closes the connection if an authentication fails or is revoked. */
export interface Login {
  /** Whether the next frame is a SASL token without a request header, as after SaslHandshake v0. */
  readonly expectsBareToken: boolean;
  /** Whether a SaslHandshake has begun an exchange that has not ended yet. */
  readonly isInExchange: boolean;
  /** Whether the client has proved who it is, by SASL or with a certificate. */
  readonly isAuthenticated: boolean;
  /** Whether the client has yet to authenticate before it is served. */
  readonly isPending: boolean;
  /** Undefined until the client has authenticated. */
  readonly principal: Principal | undefined;
  /** Runs the TLS handshake and judges its outcome. Never rejects. */
  secure(handshake: TlsHandshake): Promise<void>;
  /** Returns whether a frame of this length is allowed. */
  admitsFrame(bytes: number): boolean;
  /** Returns whether a frame may take a buffer of this size now. If not, calls `granted` when it may. */
  reserveFrame(bytes: number, granted: () => void): boolean;
  /** Returns the principal of the next request; null if it must not be served. */
  principalFor(apiKey: number): Principal | null;
  /** Answers SaslHandshake. */
  chooseMechanism(
    mechanism: string,
    apiVersion: number,
  ): Promise<{ errorCode: ErrorCode; mechanisms: readonly string[] }>;
  /** Answers SaslAuthenticate. */
  authenticate(token: Uint8Array, clientId: string | null): Promise<SaslReply>;
  /** Logs that the client began a TLS handshake on a listener without TLS. */
  sawTls(): void;
  /** Called when the connection has closed. */
  close(): void;
}

/** Another broker's certificate was not accepted. */
export class UntrustedBroker extends Error {
  override readonly name = "UntrustedBroker";
  override readonly message = "the TLS handshake failed; on Deno 2.6, the other broker's certificate must be valid, " +
    "and its issuer must be in the key store or trust store of the inter-broker listener";
}
