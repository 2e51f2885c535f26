/** The list of topics in responses to requests that change committed offsets. */

import { ErrorCode } from "../../../base/errors.ts";

interface AnsweredTopic {
  readonly name: string;
  readonly topicId?: string;
  readonly partitions: { readonly errorCode: number }[];
}

/**
 * Lists the topics as Kafka does. An existing topic without partitions is omitted. If any topic or partition is
 * unknown, each topic appears only once.
 */
export function listedTopics<T extends AnsweredTopic>(answered: readonly T[], exists: (topic: T) => boolean): T[] {
  const listed = answered.filter((topic) => topic.partitions.length > 0 || !exists(topic));
  const hasUnknown = (topic: T) =>
    !exists(topic) || topic.partitions.some(({ errorCode }) => errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  if (listed.length < 2 || !listed.some(hasUnknown)) return listed;
  return Array.from(
    Map.groupBy(listed, ({ name, topicId }) => name || topicId).values(),
    (same) => ({ ...same[0], partitions: same.flatMap(({ partitions }) => partitions) }),
  );
}

/** Returns the response to a commit in which every partition has the same error. */
export function deniedCommit<T extends { readonly partitions: readonly { readonly partitionIndex: number }[] }>(
  { topics }: { readonly topics: readonly T[] },
  errorCode: ErrorCode,
) {
  const deny = ({ partitions, ...topic }: T) => ({
    ...topic,
    partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
  });
  return { throttleTimeMs: 0, topics: topics.map(deny) };
}
