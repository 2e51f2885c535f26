/** AlterClientQuotas: sets and removes quotas, atomically per entity. */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { alterClientQuotasRequest, alterClientQuotasResponse } from "../../../protocol/messages/alter_client_quotas.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { entityOf, type QuotaTable } from "../../../security/quotas/quota_table.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { repeatedKeys } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

type AlterClientQuotasRequest = ValueOf<typeof alterClientQuotasRequest>;
type AlterClientQuotasResponse = InputOf<typeof alterClientQuotasResponse>;
type Entry = AlterClientQuotasRequest["entries"][number];

export function alterClientQuotasHandler(
  broker: Pick<Broker, "quotaStore">,
): CheckingHandler<AlterClientQuotasRequest, AlterClientQuotasResponse> {
  return {
    request: alterClientQuotasRequest,
    response: alterClientQuotasResponse,
    denied: ({ entries }, errorCode) => ({
      throttleTimeMs: 0,
      entries: entries.map(({ entity }) => ({ errorCode, errorMessage: null, entity })),
    }),
    async handle(request, _, access) {
      const all = request.entries.map(({ entity, ops }) => ({ entity: distinctParts(entity), ops }));
      const repeated = repeatedKeys(all, keyOf);
      const entries = [...new Map(all.map((entry) => [keyOf(entry), entry])).values()];
      let refusals: (Refusal | null)[] = [];
      const alter = (present: QuotaTable) => {
        const outcomes = entries.map((entry) => {
          if (repeated.has(keyOf(entry))) {
            return refuse(ErrorCode.INVALID_REQUEST, "the entity is named more than once");
          }
          const entity = entityOf(entry.entity);
          return isRefusal(entity) ? entity : present.entryAfter(entity, entry.ops);
        });
        refusals = outcomes.map((outcome) => isRefusal(outcome) ? outcome : null);
        return present.with(outcomes.flatMap((outcome) => isRefusal(outcome) ? [] : [outcome]));
      };
      if (request.validateOnly) alter(broker.quotaStore.table);
      else {
        const failure = await broker.quotaStore.alter(alter);
        if (failure !== null) refusals = entries.map((_, index) => refusals[index] ?? failure);
        for (const { entity, ops } of entries.filter((_, index) => refusals[index] === null)) {
          access.changed("quotas changed", {
            entity: entity.map(({ entityType, entityName }) => `${entityType}=${entityName ?? "<default>"}`).join(),
            quotas: ops.map(({ key, value, remove }) => `${key}=${remove ? "" : value}`).join(),
          });
        }
      }
      return {
        throttleTimeMs: 0,
        entries: entries.map(({ entity }, index) => ({
          errorCode: refusals[index]?.errorCode ?? ErrorCode.NONE,
          errorMessage: refusals[index]?.message ?? null,
          entity,
        })),
      };
    },
  };
}

/** As in Kafka, the last name of a repeated entity type counts. */
function distinctParts(parts: Entry["entity"]): Entry["entity"] {
  return [...new Map(parts.map((part) => [part.entityType, part])).values()];
}

function keyOf({ entity }: Entry): string {
  return entity.map(({ entityType, entityName }) => JSON.stringify([entityType, entityName])).sort().join();
}
