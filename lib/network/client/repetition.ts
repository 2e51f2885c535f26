/**
 * Which of Kafka's requests may be sent again after a lost answer. One that destroys something by its name could then reach
 * a later thing of that name. A topic's ID shows whether it would; a group, a user, an ACL or a transaction has none.
 */

import type { AnyMessage } from "../../protocol/schema.ts";

/** The fields by which those requests name their targets. */
interface Targets {
  readonly topics?: readonly { readonly name?: string; readonly topicName?: string }[];
  readonly topicNames?: readonly string[];
  readonly resources?: readonly { readonly resourceType: number; readonly resourceName: string }[];
  readonly transactionalId?: string | null;
  readonly memberId?: string;
  readonly validateOnly?: boolean;
}

const TOPIC_RESOURCE = 2;

/** Returns the topics that must be the same as before for a request to be repeated, or null if it must not be. */
export function topicsAtStake(request: AnyMessage, version: number, value: unknown): readonly string[] | null {
  const { topics = [], topicNames = [], resources = [], transactionalId, memberId, validateOnly } = value as Targets;
  if (validateOnly) return [];
  switch (request.name.replace(/Request$/, "")) {
    case "DeleteTopics":
      return version >= 6 ? topics.flatMap(({ name }) => name ?? []) : topicNames;
    case "OffsetCommit":
      // The coordinator fences a member's late commit.
      return memberId ? [] : topics.map(({ name }) => name!);
    case "DeleteRecords":
    case "CreatePartitions":
    case "AlterShareGroupOffsets":
      return topics.map(({ name, topicName }) => name ?? topicName!);
    case "IncrementalAlterConfigs":
      return resources.filter(({ resourceType }) => resourceType === TOPIC_RESOURCE).map((one) => one.resourceName);
    case "InitProducerId":
      return transactionalId ? null : [];
    case "DeleteGroups":
    case "OffsetDelete":
    case "DeleteShareGroupOffsets":
    case "DeleteAcls":
    case "AlterUserScramCredentials":
      return null;
    default:
      return [];
  }
}
