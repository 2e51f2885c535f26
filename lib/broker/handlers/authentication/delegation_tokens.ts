/**
 * The four APIs of delegation tokens (KIP-48, KIP-373). They serve only clients that have authenticated, and not with a
 * token. A token is a password, so ACLs apply in trial mode too. Changes are durable when answered.
 */

import { ErrorCode, refuse } from "../../../base/errors.ts";
import type { Int64 } from "../../../base/int64.ts";
import { uuidText } from "../../../cluster/membership/cluster_id.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from "../../../protocol/messages/create_delegation_token.ts";
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from "../../../protocol/messages/describe_delegation_token.ts";
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from "../../../protocol/messages/expire_delegation_token.ts";
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from "../../../protocol/messages/renew_delegation_token.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { DelegationToken, TokenStore } from "../../../security/authentication/token_store.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { audited, type CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type TokenBroker = Pick<Broker, "authentication" | "clock" | "config" | "random">;

export function createDelegationTokenHandler(
  broker: TokenBroker,
): CheckingHandler<ValueOf<typeof createDelegationTokenRequest>, InputOf<typeof createDelegationTokenResponse>> {
  return {
    request: createDelegationTokenRequest,
    response: createDelegationTokenResponse,
    async handle(request, context, access) {
      const { authentication: { tokens }, clock, config, random } = broker;
      const requester = context.principal.id;
      const owner = request.ownerPrincipalName
        ? `${request.ownerPrincipalType}:${request.ownerPrincipalName}`
        : requester;
      const renewers = request.renewers.map(idOf);
      const answer = (errorCode: ErrorCode, token?: DelegationToken) => ({
        errorCode,
        ...partiesOf({ owner, requester }),
        issueTimestampMs: token?.issuedMs ?? -1,
        expiryTimestampMs: token?.expiresMs ?? -1,
        maxTimestampMs: token?.maxMs ?? -1,
        tokenId: token?.id ?? "",
        hmac: token ? tokens!.hmacOf(token.id) : new Uint8Array(),
        throttleTimeMs: 0,
      });
      if (!mayAsk(context)) return answer(ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
      if (owner !== requester && !access.strictlyAllows("CreateTokens", "user", owner)) {
        return answer(ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED);
      }
      const types = request.renewers.map(({ principalType }) => principalType);
      if (request.ownerPrincipalName) types.push(request.ownerPrincipalType ?? "");
      if (types.some((type) => type !== "User")) return answer(ErrorCode.INVALID_PRINCIPAL_TYPE);
      if (tokens === null) return answer(ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED);
      const issuedMs = clock.wallMs();
      const lifetimeMs = limited(request.maxLifetimeMs, config.get("delegation.token.max.lifetime.ms"));
      const maxMs = Math.min(issuedMs + lifetimeMs, Number.MAX_SAFE_INTEGER);
      const expiresMs = Math.min(maxMs, issuedMs + config.get("delegation.token.expiry.time.ms"));
      const token = { id: uuidText(random.uuid()), owner, requester, renewers, issuedMs, expiresMs, maxMs };
      const refusal = await tokens.add(token)
        .then(audited(access, "delegation token created", { tokenId: token.id, owner }));
      return refusal === null ? answer(ErrorCode.NONE, token) : answer(refusal.errorCode);
    },
  };
}

export function renewDelegationTokenHandler(
  broker: TokenBroker,
): CheckingHandler<ValueOf<typeof renewDelegationTokenRequest>, InputOf<typeof renewDelegationTokenResponse>> {
  return {
    request: renewDelegationTokenRequest,
    response: renewDelegationTokenResponse,
    handle({ hmac, renewPeriodMs }, context, access) {
      const periodMs = limited(renewPeriodMs, broker.config.get("delegation.token.expiry.time.ms"));
      return expireIn(broker, hmac, { periodMs, isRenewal: true }, context, access);
    },
  };
}

export function expireDelegationTokenHandler(
  broker: TokenBroker,
): CheckingHandler<ValueOf<typeof expireDelegationTokenRequest>, InputOf<typeof expireDelegationTokenResponse>> {
  return {
    request: expireDelegationTokenRequest,
    response: expireDelegationTokenResponse,
    handle: ({ hmac, expiryTimePeriodMs }, context, access) =>
      expireIn(broker, hmac, { periodMs: Number(expiryTimePeriodMs), isRenewal: false }, context, access),
  };
}

export function describeDelegationTokenHandler(
  broker: TokenBroker,
): CheckingHandler<ValueOf<typeof describeDelegationTokenRequest>, InputOf<typeof describeDelegationTokenResponse>> {
  return {
    request: describeDelegationTokenRequest,
    response: describeDelegationTokenResponse,
    largeReplies: true,
    isRepeatable: true,
    handle({ owners }, context, access) {
      const store = storeFor(broker, context);
      if (typeof store === "number") return { errorCode: store, tokens: [], throttleTimeMs: 0 };
      const wanted = owners && new Set(owners.map(idOf));
      const isVisible = (token: DelegationToken) =>
        holdersOf(token).includes(context.principal.id) || access.holds("Describe", "delegationToken", token.id) ||
        access.holds("DescribeTokens", "user", token.owner);
      const tokens = store.all()
        .filter((token) => (wanted === null || holdersOf(token).some((id) => wanted.has(id))) && isVisible(token))
        .filter(({ id }) => store.get(id) !== undefined)
        .map((token) => ({
          ...partiesOf(token),
          issueTimestamp: token.issuedMs,
          expiryTimestamp: token.expiresMs,
          maxTimestamp: token.maxMs,
          tokenId: token.id,
          hmac: store.hmacOf(token.id),
          renewers: token.renewers.map(partsOf),
        }));
      return { errorCode: ErrorCode.NONE, tokens, throttleTimeMs: 0 };
    },
  };
}

/** Sets a token to expire `periodMs` from now, or removes it if that is negative. */
async function expireIn(
  broker: TokenBroker,
  hmac: Uint8Array,
  { periodMs, isRenewal }: { periodMs: number; isRenewal: boolean },
  context: RequestContext,
  access: Access,
) {
  const store = storeFor(broker, context);
  if (typeof store === "number") return { errorCode: store, expiryTimestampMs: -1, throttleTimeMs: 0 };
  let changed!: DelegationToken;
  const refusal = await store.alter(() => {
    const nowMs = broker.clock.wallMs();
    const token = store.withHmac(hmac);
    if (token === undefined) return refuse(ErrorCode.DELEGATION_TOKEN_NOT_FOUND, "no such token");
    const isTooLate = periodMs >= 0 && token.expiresMs <= nowMs;
    // As in Kafka, having requested a token is not enough, and for a renewal the time is checked first.
    // Unlike in Kafka, an administrator may expire any token.
    const isHolder = [token.owner, ...token.renewers].includes(context.principal.id);
    if (!isHolder && !(isRenewal ? isTooLate : access.holds("Alter", "cluster"))) {
      return refuse(ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH, "not a renewer");
    }
    if (isTooLate) return refuse(ErrorCode.DELEGATION_TOKEN_EXPIRED, "expired");
    changed = { ...token, expiresMs: periodMs < 0 ? nowMs : Math.min(token.maxMs, nowMs + periodMs) };
    return [...store.all().filter((other) => other !== token), ...periodMs < 0 ? [] : [changed]];
  });
  if (refusal !== null) return { errorCode: refusal.errorCode, expiryTimestampMs: 0, throttleTimeMs: 0 };
  access.changed("delegation token expiry changed", { tokenId: changed.id, expiresMs: changed.expiresMs });
  return { errorCode: ErrorCode.NONE, expiryTimestampMs: changed.expiresMs, throttleTimeMs: 0 };
}

function mayAsk({ connectionState, principal }: RequestContext): boolean {
  return connectionState.login?.isAuthenticated === true && !principal.byToken && !principal.isBroker;
}

function storeFor({ authentication }: TokenBroker, context: RequestContext): TokenStore | ErrorCode {
  if (!mayAsk(context)) return ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
  return authentication.tokens ?? ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED;
}

/** Caps a requested period. Zero or less selects the limit. */
function limited(askedMs: Int64, limitMs: number): number {
  return askedMs > 0 ? Math.min(Number(askedMs), limitMs) : limitMs;
}

function holdersOf({ owner, requester, renewers }: DelegationToken): string[] {
  return [owner, requester, ...renewers];
}

function idOf({ principalType, principalName }: ReturnType<typeof partsOf>): string {
  return `${principalType}:${principalName}`;
}

function partsOf(id: string) {
  const colon = id.indexOf(":");
  return { principalType: id.slice(0, colon), principalName: id.slice(colon + 1) };
}

function partiesOf({ owner, requester }: Pick<DelegationToken, "owner" | "requester">) {
  const { principalType, principalName } = partsOf(requester);
  return { ...partsOf(owner), tokenRequesterPrincipalType: principalType, tokenRequesterPrincipalName: principalName };
}
