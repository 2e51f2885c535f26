/**
 * ListTransactions (0–2): the transactional ids that this broker coordinates, filtered by state, producer id, duration
 * (KIP-994) and id pattern (KIP-1152).
 */

import { limitReached } from "../../../base/client.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { SubscriptionRegex } from "../../../coordinator/groups/regex/subscription_regex.ts";
import { type Transaction, transactionStates } from "../../../coordinator/transactions/transaction.ts";
import { listTransactionsRequest, listTransactionsResponse } from "../../../protocol/messages/list_transactions.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof listTransactionsRequest>;
type Response = InputOf<typeof listTransactionsResponse>;

/** Valid state filters. The last two states never occur in kaas. */
const knownStates: ReadonlySet<string> = new Set([...transactionStates, "Dead", "PrepareEpochFence"]);

/** Limit of the work to match one id, which cannot be interrupted. */
const MAX_MATCH_STEPS = 10_000_000;

export function listTransactionsHandler(
  { transactions, clock, yielder }: Pick<Broker, "transactions" | "clock" | "yielder">,
): CheckingHandler<Request, Response> {
  return {
    request: listTransactionsRequest,
    response: listTransactionsResponse,
    largeReplies: true,
    isRepeatable: true,
    async handle(request, _, access) {
      const { availability } = transactions;
      if (availability !== ErrorCode.NONE) return refused(availability);
      const pattern = patternOf(request.transactionalIdPattern);
      if (pattern === "invalid") return refused(ErrorCode.INVALID_REGULAR_EXPRESSION);
      const nowMs = clock.wallMs();
      const filters = { ...request, states: new Set(request.stateFilters), ids: new Set(request.producerIdFilters) };
      const listed: Response["transactionStates"][number][] = [];
      for (const one of transactions.list()) {
        if (!access.sees("transactionalId", one.transactionalId)) continue;
        if (!isWanted(one, filters, nowMs)) continue;
        const { transactionalId, producerId, state: transactionState } = one;
        if (pattern !== null) {
          if (pattern.size * transactionalId.length > MAX_MATCH_STEPS) {
            limitReached("the bound on regular expressions");
            return refused(ErrorCode.INVALID_REGULAR_EXPRESSION);
          }
          await yielder.beforeNext();
          const startMs = clock.monotonicMs();
          const matches = pattern.matches(transactionalId);
          yielder.worked(clock.monotonicMs() - startMs);
          if (!matches) continue;
        }
        listed.push({ transactionalId, producerId, transactionState });
      }
      const unknownStateFilters = [...filters.states].filter((state) => !knownStates.has(state));
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, unknownStateFilters, transactionStates: listed };
    },
  };
}

function isWanted(
  { state, producerId, startedAtMs }: Transaction,
  { states, ids, durationFilter }: { states: Set<string>; ids: Set<number>; durationFilter: number },
  nowMs: number,
): boolean {
  if (states.size > 0 && !states.has(state)) return false;
  if (ids.size > 0 && !ids.has(producerId)) return false;
  // As in Kafka, an id without a start time passes every duration filter.
  return durationFilter < 0 || nowMs - startedAtMs > durationFilter;
}

/** Compiles the id pattern. Returns null if there is none. */
function patternOf(pattern: string | null): SubscriptionRegex | null | "invalid" {
  if (pattern === null || pattern === "") return null;
  const compiled = SubscriptionRegex.compile(pattern);
  return "problem" in compiled ? "invalid" : compiled;
}

function refused(errorCode: ErrorCode): Response {
  return { throttleTimeMs: 0, errorCode, unknownStateFilters: [], transactionStates: [] };
}
