/** DescribeTransactions (KIP-664): the state of transactional ids, and the partitions in their transactions. */

import { ErrorCode } from "../../../base/errors.ts";
import { GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from "../../../protocol/messages/describe_transactions.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof describeTransactionsRequest>;
type Response = InputOf<typeof describeTransactionsResponse>;

export function describeTransactionsHandler(
  { transactions }: Pick<Broker, "transactions">,
): CheckingHandler<Request, Response> {
  const describe = (transactionalId: string, access: Access): Response["transactionStates"][number] => {
    const denial = access.check("Describe", "transactionalId", transactionalId);
    if (denial) return refused(transactionalId, denial);
    const refusal = transactionalId === "" ? ErrorCode.INVALID_REQUEST : transactions.of(transactionalId).availability;
    const found = refusal === ErrorCode.NONE ? transactions.of(transactionalId).describe(transactionalId) : undefined;
    if (found === undefined) return refused(transactionalId, refusal || ErrorCode.TRANSACTIONAL_ID_NOT_FOUND);
    return {
      errorCode: ErrorCode.NONE,
      transactionalId,
      transactionState: found.state,
      transactionTimeoutMs: found.timeoutMs,
      transactionStartTimeMs: found.startedAtMs,
      producerId: found.producerId,
      producerEpoch: found.producerEpoch,
      topics: Array.from(
        found.partitions,
        ([topic, partitions]) => ({
          topic: topic === GROUP_SHARDS ? OFFSETS_TOPIC : topic,
          partitions: [...partitions],
        }),
      ).filter(({ topic }) => access.sees("topic", topic)),
    };
  };
  return {
    request: describeTransactionsRequest,
    response: describeTransactionsResponse,
    largeReplies: true,
    isRepeatable: true,
    handle({ transactionalIds }, _, access) {
      const answers = new RepeatedKeyResponses();
      const transactionStates = transactionalIds.map((id) => answers.of(id, () => describe(id, access)));
      return { throttleTimeMs: 0, transactionStates };
    },
  };
}

function refused(transactionalId: string, errorCode: ErrorCode): Response["transactionStates"][number] {
  return {
    errorCode,
    transactionalId,
    transactionState: "",
    transactionTimeoutMs: 0,
    transactionStartTimeMs: 0,
    producerId: 0,
    producerEpoch: 0,
    topics: [],
  };
}
