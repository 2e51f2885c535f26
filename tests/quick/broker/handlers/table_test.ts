import assert from "node:assert/strict";
import type { Broker } from "../../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../../lib/broker/handlers/table.ts";

// Handlers look at their broker when they handle a request, not before.
const handlers = handlersOf({} as Broker);

Deno.test("The handler table has one handler for each API key", () => {
  const keys = handlers.map(({ request }) => request.apiKey);
  assert.deepEqual(keys.length, new Set(keys).size);
});

Deno.test("Each handler's request and response have the same API key and version range", () => {
  for (const { request, response } of handlers) {
    assert.deepEqual([request.type, response.type], ["request", "response"]);
    const facts = [request, response].map(({ apiKey, minVersion, maxVersion }) => ({ apiKey, minVersion, maxVersion }));
    assert.deepEqual(facts[0], facts[1], request.name);
  }
});

Deno.test("Describe, List, Fetch, Metadata and Operation handlers set largeReplies, with three known exceptions", () => {
  const names = handlers.filter(({ largeReplies }) => !largeReplies).map(({ request }) => request.name);
  assert.deepEqual(
    names.filter((name) => /Describe|List|Fetch|Metadata|Operation/.test(name)),
    ["ListOffsetsRequest", "DescribeClusterRequest", "DescribeLagRequest"],
  );
});
