/** A topic cannot be replaced while groups read it: their consumers would commit old positions for the new topic. */

import { counted } from "../../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";

/** The groups that must stop before a topic is replaced. */
export interface ActiveGroups {
  readonly activeGroups: readonly string[];
  /** The number of further groups, which the caller may not describe. */
  readonly hiddenGroupCount?: number;
}

/** Lists the groups for people. Empty if there are none. */
export function activeGroupsText({ activeGroups, hiddenGroupCount = 0 }: ActiveGroups): string {
  const hidden = hiddenGroupCount > 0 ? [`${counted(hiddenGroupCount, "group")} that you may not describe`] : [];
  return [...activeGroups.map((id) => JSON.stringify(id)), ...hidden].join(", ");
}

export class ActiveGroupsError extends KafkaError {
  constructor(readonly groups: ActiveGroups) {
    super(ErrorCode.NON_EMPTY_GROUP, `stop these groups first: ${activeGroupsText(groups)}`);
  }
}

export function writingProducerText(topic: string): string {
  return `a producer is writing to ${topic}, and would lose its records: stop it first`;
}
