/** The identity of a client. Authentication produces a principal; authorization, quotas and the audit trail use it. */

/** An identity. Immutable: a connection gets another object when it logs in, so caches may be keyed by object. */
export interface Principal {
  /** The user's name, without `User:`. For a delegation token, its owner's. */
  readonly name: string;
  /** `User:NAME`, as in ACLs and `super.users`. A broker's does not start with `User:`. */
  readonly id: string;
  /** Whether this is a broker or controller of this cluster, and therefore exempt from ACLs and quotas. */
  readonly isBroker: boolean;
  /** Whether the user authenticated with a delegation token. */
  readonly byToken: boolean;
  /** The browser's address, if a console acts for the user. Replaces the connection's address. */
  readonly clientHost?: string;
  /** Who runs a command that has authenticated with the brokers' secret, by that command's own word. */
  readonly osUser?: string;
}

/** Creates the principal of a user. */
export function userPrincipal(name: string, byToken = false): Principal {
  return { name, id: `User:${name}`, isBroker: false, byToken };
}

/** A client of a listener that does not authenticate it. */
export const ANONYMOUS_PRINCIPAL = userPrincipal("ANONYMOUS");

/** A process that has proved that it knows the secret on the volume. */
export const BROKER_PRINCIPAL: Principal = { name: "kaas", id: "Broker:kaas", isBroker: true, byToken: false };
