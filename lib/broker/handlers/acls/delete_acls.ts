/** DeleteAcls (0–3): removes the ACLs that match any filter. Responds once that is durable and in force here. */

import { limitReached } from "../../../base/client.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { deleteAclsRequest, deleteAclsResponse } from "../../../protocol/messages/acls.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { type Acl, aclText, matchesAclFilter } from "../../../security/authorization/acl.ts";
import { aclToWire, filterFromWire } from "../../../security/authorization/acl_wire.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { INVALID_CODE, MAX_CHANGES, NO_AUTHORIZER, TOO_MANY } from "./refusals.ts";

type Request = ValueOf<typeof deleteAclsRequest>;
type Response = InputOf<typeof deleteAclsResponse>;

const SUCCESS = { errorCode: ErrorCode.NONE, errorMessage: null };
/** Bounds the time and the response of a request with many wide filters. */
const MAX_COMPARISONS = 10_000_000;
const MAX_MATCHES = 250_000;
const MAX_MATCHED_LENGTH = 64 << 20;
const TOO_WIDE = refuse(ErrorCode.INVALID_REQUEST, "the filters cover too many ACLs; send fewer in one request");

export function deleteAclsHandler({ aclStore }: Pick<Broker, "aclStore">): CheckingHandler<Request, Response> {
  return {
    request: deleteAclsRequest,
    response: deleteAclsResponse,
    denied: ({ filters }, errorCode) => responseOf(filters.map(() => ({ errorCode }))),
    async handle({ filters }, _, access) {
      if (aclStore === null) return responseOf(filters.map(() => NO_AUTHORIZER));
      if (filters.length > MAX_CHANGES) {
        limitReached("the bound on ACLs in a request");
        return responseOf(filters.map(() => TOO_MANY));
      }
      let outcomes: (Acl[] | Refusal)[] = [];
      let removed = new Set<Acl>();
      const failure = await aclStore.alter((present) => {
        outcomes = matchesOf(filters, present);
        removed = new Set(outcomes.flatMap((outcome) => isRefusal(outcome) ? [] : outcome));
        return present.filter((acl) => !removed.has(acl));
      });
      if (failure !== null) return responseOf(filters.map(() => failure));
      for (const acl of removed) access.changed("ACL deleted", { acl: aclText(acl) });
      return responseOf(outcomes);
    },
  };
}

function matchesOf(filters: Request["filters"], acls: readonly Acl[]): (Acl[] | Refusal)[] {
  const byName = Map.groupBy(acls, ({ name }) => name);
  let comparisons = 0;
  let matches = 0;
  let length = 0;
  return filters.map(filterFromWire).map((filter) => {
    if (filter === null) return INVALID_CODE;
    if (comparisons > MAX_COMPARISONS || matches > MAX_MATCHES || length > MAX_MATCHED_LENGTH) {
      limitReached("the bound on ACLs in a request");
      return TOO_WIDE;
    }
    const candidates = filter.name === undefined || filter.patternType === "match"
      ? acls
      : byName.get(filter.name) ?? [];
    const found = candidates.filter((acl) => matchesAclFilter(filter, acl));
    comparisons += candidates.length;
    matches += found.length;
    for (const { name, principal, host } of found) length += name.length + principal.length + host.length;
    return found;
  });
}

function responseOf(outcomes: readonly (Acl[] | { errorCode: ErrorCode; message?: string })[]): Response {
  const filterResults = outcomes.map((outcome) =>
    Array.isArray(outcome)
      ? { ...SUCCESS, matchingAcls: outcome.map((acl) => ({ ...SUCCESS, ...aclToWire(acl) })) }
      : { errorCode: outcome.errorCode, errorMessage: outcome.message ?? null, matchingAcls: [] }
  );
  return { throttleTimeMs: 0, filterResults };
}
