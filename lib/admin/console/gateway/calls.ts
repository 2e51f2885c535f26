/** What the broker's main thread asks of the console's thread, `lib/admin/console/server/thread.ts`. */

import type { HostAndPort } from "../../../base/ip_address.ts";

/** The broker that serves the console. */
export interface HostBroker {
  readonly isReadOnly: boolean;
  readonly registryUrl: string | null;
  /** How many erasures this broker has been told of since its start. */
  readonly erasures: number;
  /** This broker's listener for other brokers. */
  readonly listener: { readonly bound: HostAndPort; readonly advertised: HostAndPort; readonly hasTls: boolean };
  /** The key for inter-broker authentication. Null if the brokers use no authentication, authorizer or TLS. */
  readonly brokersKey: Uint8Array | null;
  /** Who may have issued the certificates of other brokers, in PEM. */
  readonly caCerts: readonly string[];
  /** The arguments with which kcat connects, without the user. */
  readonly kcat: readonly string[];
}

/** Who is asking. The user is null if the brokers ask for no login. */
export interface Identity {
  readonly user: string | null;
  readonly clientHost: string;
}

export type Task =
  | { readonly kind: "file"; readonly path: string }
  | {
    readonly kind: "operation";
    readonly name: string;
    readonly body: string;
    /** Whether the answer is kept on the volume, where no record may get. */
    readonly isConfirmation: boolean;
    readonly who: Identity;
    readonly home: HostBroker;
  }
  | { readonly kind: "next" | "cancel"; readonly stream: number };

/** A response, or a part of one. With `stream`, the task `next` returns more. */
export interface Reply {
  readonly status: number;
  readonly type: string;
  readonly body: string | Uint8Array<ArrayBuffer>;
  readonly stream?: number;
  /** The memory of the stream. */
  readonly heldBytes?: number;
}

export function jsonReply(value: unknown, status = 200): Reply & { readonly body: string } {
  return { status, type: "application/json", body: JSON.stringify(value ?? null) };
}
