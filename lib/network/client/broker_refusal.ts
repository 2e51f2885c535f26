/** The error for a request that a broker has answered with an error code. */

import { ErrorCode, errorName, KafkaError } from "../../base/errors.ts";

/** The message names `what` was refused, and gives the broker's reason or else explains the code. */
export class BrokerRefusal extends KafkaError {
  constructor(what: string, errorCode: number, message: string | null = null) {
    const why = message ?? sentences[errorCode] ?? errorName(errorCode);
    const text = why.startsWith(`${what} `) ? why : `${what}: ${why}`;
    const isDenial = errorName(errorCode).endsWith("_AUTHORIZATION_FAILED");
    super(errorCode as ErrorCode, isDenial ? `${text.replace(/\.$/, "")}; ${DENIAL_ADVICE}` : text);
  }
}

const DENIAL_ADVICE = "find the missing permission in the broker's log, and grant it with kaas acls allow";

const sentences: Readonly<Record<number, string>> = {
  [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]: "there is no such topic or partition",
  [ErrorCode.GROUP_ID_NOT_FOUND]: "there is no such group",
  [ErrorCode.TRANSACTIONAL_ID_NOT_FOUND]: "there is no such transactional id",
  [ErrorCode.NON_EMPTY_GROUP]: "the group has members; stop them first",
  [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC]: "members of the group consume this topic; stop them first",
  [ErrorCode.UNKNOWN_MEMBER_ID]: "the group has members; stop them first",
  [ErrorCode.OFFSET_OUT_OF_RANGE]: "the offset is not in the log",
  [ErrorCode.POLICY_VIOLATION]: "the topic's settings forbid it",
  [ErrorCode.CLUSTER_AUTHORIZATION_FAILED]:
    "this user lacks a permission on the cluster (CLUSTER_AUTHORIZATION_FAILED)",
};
