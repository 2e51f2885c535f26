/**
 * Decides what clients may do. `authorizer.accessOf(caller, "Fetch").allows("Read", "topic", "orders")` is the way in
 * for request handlers and HTTP endpoints alike.
 *
 * Decisions are cached by principal, host and resource until the ACLs change. Until the ACLs have been read, only super
 * users and brokers are allowed anything.
 */

import { ErrorCode } from "../../base/errors.ts";
import type { Actor, Audit } from "../../base/observability/audit.ts";
import type { LogFields } from "../../base/observability/logger.ts";
import { ANONYMOUS_PRINCIPAL, type Principal } from "../../base/principal.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { type Acl, type AclOperation, CLUSTER, operationBits, operationCodes, type ResourceKind } from "./acl.ts";
import { type AclPolicy, AclTable, EVERY_OPERATION, type Subject, superUsersOf } from "./acl_table.ts";

/** Clients choose the names, so the cache starts over when it has about this size. */
const MAX_CACHE_BYTES = 32 << 20;
const ENTRY_BYTES = 64;
/** Further denials of one request are only counted. */
const AUDITED_PER_REQUEST = 1000;
/** A subject with this many cached names gets no more, so that made-up names cost neither time nor the cache of others. */
const MAX_CACHED_NAMES = 16_384;
const LOOPBACK = /^(127\.|::1$)/;

const denials: Record<ResourceKind, ErrorCode> = {
  topic: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  group: ErrorCode.GROUP_AUTHORIZATION_FAILED,
  cluster: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  transactionalId: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  delegationToken: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  user: ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
};

/** A client with a principal. A request's context implements this interface. */
export interface Caller extends Actor {
  readonly principal: Principal;
}

/** The cached bit sets of one subject. */
type Decisions = { readonly subject: Subject; anyTopic?: number } & Partial<Record<ResourceKind, Map<string, number>>>;

/** The ACLs in force in one process. */
export class Authorizer {
  /** In `trial` mode, what the ACLs refuse is logged and allowed. */
  readonly mode: "off" | "trial" | "enforcing";
  readonly policy: AclPolicy;
  #version = 0;
  #table: AclTable;
  /** By principal, then by host. */
  #cache = new Map<string, Map<string, Decisions>>();
  #cacheBytes = 0;

  /** @param policyFor lets a test broker deny more than the ACLs do */
  constructor(
    config: Pick<BrokerConfig, "get">,
    readonly audit: Audit,
    private readonly policyFor?: (caller: Caller, acls: AccessPolicy) => AccessPolicy,
  ) {
    const isEnabled = config.get("authorizer.class.name") !== "";
    this.mode = config.get("authorizer.trial.enable") ? "trial" : isEnabled ? "enforcing" : "off";
    this.policy = {
      superUsers: superUsersOf(config.get("super.users")),
      allowsWithoutAcl: config.get("allow.everyone.if.no.acl.found"),
    };
    this.#table = new AclTable([], { ...this.policy, allowsWithoutAcl: false });
  }

  /** Rises whenever the ACLs change. */
  get version(): number {
    return this.#version;
  }

  get table(): AclTable {
    return this.#table;
  }

  /** Puts ACLs into force, also for open connections and waiting fetches. */
  use(acls: readonly Acl[]): void {
    this.#table = new AclTable(acls, this.policy);
    this.#version++;
    this.#clear();
  }

  /** Returns a caller's access. `api` names the request or endpoint in the audit trail. */
  accessOf(caller: Caller, api: string): Access {
    return new Access(this.policyFor?.(caller, this) ?? this, caller, api);
  }

  /** Returns the bit set of operations that the ACLs allow on a resource. Null stands for any one topic. */
  granted({ principal, clientHost }: Caller, type: ResourceKind, name: string | null): number {
    if (this.mode === "off" || principal.isBroker) return EVERY_OPERATION;
    if (this.#cacheBytes > MAX_CACHE_BYTES) this.#clear();
    const decisions = this.#cache.get(principal.id)?.get(clientHost) ?? this.#add(principal.id, clientHost);
    if (name === null) return decisions.anyTopic ??= this.#table.operationsOnAnyTopic(decisions.subject);
    const known = decisions[type] ??= new Map<string, number>();
    let operations = known.get(name);
    if (operations === undefined) {
      const key = known.size < MAX_CACHED_NAMES ? name : this.#table.representativeOf(name);
      operations = known.get(key);
      if (operations !== undefined) return operations;
      known.set(key, operations = this.#table.operations(decisions.subject, type, key));
      this.#cacheBytes += ENTRY_BYTES + 2 * key.length;
    }
    return operations;
  }

  #add(principal: string, host: string): Decisions {
    const decisions = { subject: { principal, host } };
    this.#cache.set(principal, (this.#cache.get(principal) ?? new Map()).set(host, decisions));
    this.#cacheBytes += 16 * ENTRY_BYTES + 2 * principal.length;
    return decisions;
  }

  #clear(): void {
    this.#cache = new Map();
    this.#cacheBytes = 0;
  }
}

/** What decides an {@link Access}. */
export type AccessPolicy = Pick<Authorizer, "mode" | "version" | "table" | "granted"> & {
  readonly audit: Pick<Audit, "changed" | "denied" | "deniedAgain">;
};

/** What one caller may do. For the cluster, the resource name can be left out. */
export class Access {
  /** The permission that was last denied, in words. */
  lacked: string | null = null;
  #denials = 0;

  constructor(private readonly authorizer: AccessPolicy, readonly caller: Caller, private readonly api: string) {}

  /** Rises whenever the ACLs change. */
  get version(): number {
    return this.authorizer.version;
  }

  /** Decides an operation that the caller has asked for. A denial goes to the audit trail. */
  allows(operation: AclOperation, type: ResourceKind, name = CLUSTER): boolean {
    return this.holds(operation, type, name) || this.#deny(operation, type, name, this.authorizer.mode === "trial");
  }

  /** Like {@link allows}, but enforced in trial mode too. For changes of ACLs and users, which outlast the trial. */
  strictlyAllows(operation: AclOperation, type: ResourceKind, name = CLUSTER): boolean {
    return this.holds(operation, type, name) || this.#deny(operation, type, name, false);
  }

  /** Like {@link allows}. Returns NONE, or the authorization error for this type of resource. */
  check(operation: AclOperation, type: ResourceKind, name = CLUSTER): ErrorCode {
    return this.allows(operation, type, name) ? ErrorCode.NONE : denials[type];
  }

  /** Decides whether a list includes a resource that the caller did not name. Nothing is audited. */
  sees(type: ResourceKind, name = CLUSTER, operation: AclOperation = "Describe"): boolean {
    return (this.operations(type, name) & operationBits(operation)) !== 0;
  }

  /** Returns whether the ACLs grant an operation, without auditing. Use it where another right may also suffice. */
  holds(operation: AclOperation, type: ResourceKind, name = CLUSTER): boolean {
    return (this.authorizer.granted(this.caller, type, name) & 1 << operationCodes[operation]) !== 0;
  }

  /** Like {@link holds}, for at least one possible topic. */
  holdsOnAnyTopic(operation: AclOperation): boolean {
    return (this.authorizer.granted(this.caller, "topic", null) & operationBits(operation)) !== 0;
  }

  /** Returns the bit set of the operations that would succeed. */
  operations(type: ResourceKind, name = CLUSTER): number {
    return this.authorizer.mode === "trial" ? EVERY_OPERATION : this.authorizer.granted(this.caller, type, name);
  }

  /**
   * Whether the caller may use what only brokers need of an API, provided that it has the ACLs for that API. While ACLs
   * are not enforced, only brokers may, and local clients of an open listener.
   */
  get mayActAsBroker(): boolean {
    const { principal, clientHost } = this.caller;
    return principal.isBroker || this.authorizer.mode === "enforcing" ||
      (principal === ANONYMOUS_PRINCIPAL && LOOPBACK.test(clientHost));
  }

  /** Audits the denial of a call that is only for brokers, and returns its error. */
  denyInternalCall(): ErrorCode {
    this.authorizer.audit.denied("access denied", this.caller, { api: this.api }, () => "only for brokers");
    return denials.cluster;
  }

  /** Records in the audit trail a change that the caller has made. */
  changed(message: string, fields: LogFields): void {
    this.authorizer.audit.changed(message, this.caller, { api: this.api, ...fields });
  }

  /** Audits a denial. Returns whether the operation goes ahead anyway. */
  #deny(operation: AclOperation, resource: ResourceKind, name: string, isTrial: boolean): boolean {
    const { authorizer: { audit, table }, caller, api } = this;
    this.lacked = `${operation} on the ${resource}${resource === "cluster" ? "" : ` ${name}`}`;
    if (++this.#denials > AUDITED_PER_REQUEST) {
      audit.deniedAgain(caller);
      return isTrial;
    }
    const subject = { principal: caller.principal.id, host: caller.clientHost };
    const rule = () => table.explain(subject, operation, resource, name).rule;
    audit.denied(
      isTrial ? "access would be denied" : "access denied",
      caller,
      { api, operation, resource, name },
      rule,
    );
    return isTrial;
  }
}
