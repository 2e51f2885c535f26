/** The error for a request that a broker has answered with an error code. */

import { ErrorCode, errorName, KafkaError } from "../../base/errors.ts";

/** The ACL operation that a request needs. */
export type Permission =
  | "Describe"
  | "Read"
  | "Write"
  | "Create"
  | "Delete"
  | "Alter"
  | `${"Describe" | "Alter"}Configs`;

/** The message names `what` was refused, and gives the broker's reason or else explains the code. */
export class BrokerRefusal extends KafkaError {
  /** @param needs named if the code is a denial, since Kafka's protocol does not say what is missing */
  constructor(what: string, errorCode: number, message: string | null = null, needs?: Permission) {
    const resource = deniedResources[errorCode];
    const why = resource && needs
      ? `this needs the permission ${needs} on the ${resource}`
      : message ?? sentences[errorCode] ?? errorName(errorCode);
    const text = why.startsWith(`${what} `) ? why : `${what}: ${why}`;
    super(errorCode as ErrorCode, resource ? `${text.replace(/\.$/, "")}; grant it with kaas acls allow` : text);
  }
}

/** Returns a response without an error. @throws {BrokerRefusal} */
export function requireSuccess<Reply extends { readonly errorCode: number; readonly errorMessage: string | null }>(
  subject: string,
  reply: Reply,
  needs?: Permission,
): Reply {
  if (reply.errorCode !== ErrorCode.NONE) throw new BrokerRefusal(subject, reply.errorCode, reply.errorMessage, needs);
  return reply;
}

/** Returns whether an error says that the user lacks a permission. */
export function isDenial(error: unknown): boolean {
  return error instanceof BrokerRefusal && error.code in deniedResources;
}

const deniedResources: Readonly<Record<number, string>> = {
  [ErrorCode.TOPIC_AUTHORIZATION_FAILED]: "topic",
  [ErrorCode.GROUP_AUTHORIZATION_FAILED]: "group",
  [ErrorCode.CLUSTER_AUTHORIZATION_FAILED]: "cluster",
  [ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED]: "transactional ID",
};

const sentences: Readonly<Record<number, string>> = {
  [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]: "there is no such topic or partition",
  [ErrorCode.UNKNOWN_TOPIC_ID]: "the topic has been deleted, or replaced by another with this name",
  [ErrorCode.GROUP_ID_NOT_FOUND]: "there is no such group",
  [ErrorCode.TRANSACTIONAL_ID_NOT_FOUND]: "there is no such transactional id",
  [ErrorCode.NON_EMPTY_GROUP]: "the group has members; stop them first",
  [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC]: "members of the group consume this topic; stop them first",
  [ErrorCode.UNKNOWN_MEMBER_ID]: "the group has members; stop them first",
  [ErrorCode.OFFSET_OUT_OF_RANGE]: "the offset is not in the log",
  [ErrorCode.CORRUPT_MESSAGE]: "CORRUPT_MESSAGE: records are damaged or lost; kaas health says which, and what to do",
  [ErrorCode.KAFKA_STORAGE_ERROR]: "KAFKA_STORAGE_ERROR: its files cannot be read or written; kaas health says why",
  [ErrorCode.POLICY_VIOLATION]: "the topic's settings forbid it",
};
