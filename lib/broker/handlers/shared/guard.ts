/**
 * Puts authorization in front of a handler. The handler table takes only guarded handlers, so every API declares what
 * it requires. Rules cover the whole request; a handler checks the items of its request itself.
 */

import { assert, ErrorCode, isRefusal, refuse } from "../../../base/errors.ts";
import type { LogFields } from "../../../base/observability/logger.ts";
import type { AnyHandler, Handler, Reply, RequestContext } from "../../../network/server/handler.ts";
import { defaultOf } from "../../../protocol/schema.ts";
import type { AclOperation } from "../../../security/authorization/acl.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { Broker } from "./served_broker.ts";

/** Does not reveal whether the topic exists. */
export const TOPIC_DENIED = refuse(ErrorCode.TOPIC_AUTHORIZATION_FAILED, "Topic authorization failed.");

/** A handler that takes part in authorization or auditing. */
export interface CheckingHandler<Req, Res> extends Omit<Handler<Req, Res>, "handle"> {
  handle(request: Req, context: RequestContext, access: Access): Reply<Res> | Promise<Reply<Res>>;
  /** Returns the response to a request that a rule has refused. By default, it has only a top-level error code. */
  denied?(request: Req, errorCode: ErrorCode, context: RequestContext): Res;
}

/** A handler behind its rules. */
export type GuardedHandler = AnyHandler & { readonly isGuarded: true };

/** Returns NONE if the request may reach its handler, or else the error to answer. */
export type AccessRule<Req = unknown> = (access: Access, request: Req, context: RequestContext) => ErrorCode;

/** The API requires no ACL. */
export const anyone: AccessRule = () => ErrorCode.NONE;

/** The handler checks each topic, group or other item. */
export const perItem: AccessRule = () => ErrorCode.NONE;

/** Requires an operation on the cluster, or else its `alternative`. */
export function onCluster(operation: AclOperation, alternative = operation): AccessRule {
  return (access) => access.holds(alternative, "cluster") ? ErrorCode.NONE : access.check(operation, "cluster");
}

/** Requires the secret of brokers, also without an authorizer. */
export const brokersOnly: AccessRule = (access, _request, { principal }) =>
  principal.isBroker ? ErrorCode.NONE : access.denyInternalCall();

/** Requires Alter on the cluster, in trial mode too. For changes of ACLs and users. */
export const administrator: AccessRule = (access) =>
  access.strictlyAllows("Alter", "cluster") ? ErrorCode.NONE : ErrorCode.CLUSTER_AUTHORIZATION_FAILED;

/** Requires an operation on the request's group. */
export function onGroup(operation: AclOperation): AccessRule<{ readonly groupId: string }> {
  return (access, { groupId }) => access.check(operation, "group", groupId);
}

/** Requires Write on the request's transactional id. */
export const transactionWriter: AccessRule<{ readonly transactionalId: string }> = (access, { transactionalId }) =>
  access.check("Write", "transactionalId", transactionalId);

/** Like {@link transactionWriter}. Without a transactional id, Write on any topic is enough (KIP-679). */
export const anyProducer: AccessRule<{ readonly transactionalId: string | null }> = (access, { transactionalId }) => {
  if (transactionalId !== null) return access.check("Write", "transactionalId", transactionalId);
  return access.holdsOnAnyTopic("Write") ? ErrorCode.NONE : access.check("IdempotentWrite", "cluster");
};

/** Returns a function that guards a handler with one or more rules, which are checked in order. */
export function guardFor(broker: Pick<Broker, "authorizer">) {
  return <Req, Res>(
    handler: CheckingHandler<Req, Res>,
    ...rules: [AccessRule<NoInfer<Req>>, ...AccessRule<NoInfer<Req>>[]]
  ): GuardedHandler => {
    const api = handler.request.name.replace(/Request$/, "");
    const { members } = handler.response;
    const checks = rules.filter((rule) => rule !== anyone && rule !== perItem);
    assert(!rules.includes(perItem) || handler.handle.length === 3, `${api} ignores its access`);
    const canDeny = handler.denied !== undefined || members.some(({ name }) => name === "errorCode");
    assert(checks.length === 0 || canDeny, `${api} cannot report a denial`);
    return {
      ...handler,
      isGuarded: true,
      handle(request, context) {
        const access = broker.authorizer.accessOf(context, api);
        for (const check of checks) {
          const errorCode = check(access, request, context);
          if (errorCode === ErrorCode.NONE) continue;
          return handler.denied?.(request, errorCode, context) ??
            {
              ...Object.fromEntries(members.map(({ name, spec }) => [name, defaultOf(spec)])),
              errorCode,
              errorMessage: null,
            };
        }
        return handler.handle(request, context, access);
      },
    };
  };
}

/** Returns a step that audits a change unless it was refused. It also sees changes that outlast their request. */
export function audited(access: Access, message: string, fields: LogFields) {
  return <T extends object | null>(outcome: T): T => {
    if (outcome === null || !isRefusal(outcome)) access.changed(message, fields);
    return outcome;
  };
}
