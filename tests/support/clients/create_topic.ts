/** Creates a topic with a CreateTopics request. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import type { RawClient } from "./raw_client.ts";

/** Returns the topic's ID. The request must succeed. */
export async function createTopic(
  client: Pick<RawClient, "call">,
  name: string,
  numPartitions = 1,
  settings: Readonly<Record<string, string>> = {},
): Promise<string> {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
  const { topics: [topic] } = await client.call(createTopicsRequest, createTopicsResponse, 7, {
    topics: [{ name, numPartitions, replicationFactor: 1, assignments: [], configs }],
  });
  assert.equal(topic.errorCode, ErrorCode.NONE, topic.errorMessage ?? "");
  return topic.topicId;
}
