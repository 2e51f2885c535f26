/** DescribeClientQuotas: the quotas of all entities that match a filter. */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../../protocol/messages/describe_client_quotas.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { fieldOf, partsOf, type QuotaEntity } from "../../../security/quotas/quota_table.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type DescribeClientQuotasRequest = ValueOf<typeof describeClientQuotasRequest>;
type DescribeClientQuotasResponse = InputOf<typeof describeClientQuotasResponse>;

/** How a filter component matches: the exact name, the default entity, or any name. */
const MatchType = { EXACT: 0, DEFAULT: 1, SPECIFIED: 2 } as const;

type Matcher = (entity: QuotaEntity) => boolean;

export function describeClientQuotasHandler(
  broker: Pick<Broker, "quotaStore">,
): CheckingHandler<DescribeClientQuotasRequest, DescribeClientQuotasResponse> {
  return {
    request: describeClientQuotasRequest,
    response: describeClientQuotasResponse,
    largeReplies: true,
    isRepeatable: true,
    denied: (_, errorCode) => ({ throttleTimeMs: 0, errorCode, errorMessage: null, entries: null }),
    handle(request) {
      const matches = matcherOf(request);
      if (isRefusal(matches)) {
        return { throttleTimeMs: 0, errorCode: matches.errorCode, errorMessage: matches.message, entries: null };
      }
      const entries = [...broker.quotaStore.table.entries()].filter(({ entity }) => matches(entity)).map((entry) => ({
        entity: partsOf(entry.entity),
        values: Array.from(entry.values, ([key, value]) => ({ key, value })),
      }));
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, errorMessage: null, entries };
    },
  };
}

function matcherOf({ components, strict }: DescribeClientQuotasRequest): Matcher | Refusal {
  const invalid = (problem: string) => refuse(ErrorCode.INVALID_REQUEST, problem);
  const matchers: Matcher[] = [];
  const types = new Set<string>();
  for (const { entityType, matchType, match } of components) {
    if (entityType === "") return invalid("the entity type is empty");
    if (types.has(entityType)) return invalid(`entity type ${entityType} is in the filter more than once`);
    types.add(entityType);
    const field = fieldOf(entityType);
    if (field === null) {
      return refuse(ErrorCode.UNSUPPORTED_VERSION, `entities of type ${entityType} have no quotas`);
    }
    if (matchType === MatchType.EXACT && match === null) return invalid(`exact ${entityType} match needs a name`);
    if (matchType !== MatchType.EXACT && match !== null) return invalid(`match type ${matchType} takes no name`);
    switch (matchType) {
      case MatchType.EXACT:
      case MatchType.DEFAULT:
        matchers.push((entity) => entity[field] === match);
        break;
      case MatchType.SPECIFIED:
        matchers.push((entity) => entity[field] !== undefined);
        break;
      default:
        return invalid(`match type ${matchType} is not known`);
    }
  }
  if (types.has("ip") && types.size > 1) return invalid("ip cannot be in a filter with user or client-id");
  return (entity) =>
    matchers.every((matches) => matches(entity)) && (!strict || Object.keys(entity).length === components.length);
}
