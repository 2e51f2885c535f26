/** Sends kaas's own operations over a plain connection. */

import assert from "node:assert/strict";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { operationRequest, operationResponse } from "../../../lib/protocol/messages/operation.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";

/** Sends the request once. `result` is undefined while the operation runs, and after a refusal. */
export async function askOnce(client, name, input = {}, { id = crypto.randomUUID(), conditions = [] } = {}) {
  const body = new TextEncoder().encode(JSON.stringify({ input, conditions }));
  const reply = await client.call(operationRequest, operationResponse, 0, { name, id, body });
  return { ...reply, result: reply.result ? JSON.parse(new TextDecoder().decode(reply.result)) : undefined };
}

/** Resolves to the last answer. */
export async function tryOperation(client, name, input = {}, { id = crypto.randomUUID(), conditions = [] } = {}) {
  for (;;) {
    const reply = await askOnce(client, name, input, { id, conditions });
    if (reply.errorCode !== 0 || reply.result !== undefined) return reply;
  }
}

/** Resolves to the result. */
export async function operate(...request) {
  const { errorMessage, result } = await tryOperation(...request);
  assert.equal(errorMessage, null);
  return result;
}

/** Returns the condition that a topic is still the one that has the name now. */
export async function asItIs(client, name) {
  const request = { topics: [{ name, topicId: ZERO_UUID }], allowAutoTopicCreation: false };
  const { topics: [{ errorCode, topicId }] } = await client.call(metadataRequest, metadataResponse, 12, request);
  return { conditions: [{ name, topicId: errorCode === 0 ? topicId : null }] };
}
