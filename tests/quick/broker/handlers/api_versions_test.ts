import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { apiVersionsHandler } from "../../../../lib/broker/handlers/api_versions.ts";
import type { RequestContext } from "../../../../lib/network/server/handler.ts";
import { decode, encode } from "../../../../lib/protocol/codec.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../../lib/protocol/messages/api_versions.ts";
import { brokerHeartbeatRequest } from "../../../../lib/protocol/messages/broker_heartbeat.ts";
import { fetchRequest } from "../../../../lib/protocol/messages/fetch.ts";
import { produceRequest } from "../../../../lib/protocol/messages/produce.ts";
import { Writer } from "../../../../lib/protocol/writer.ts";
import { joined } from "../../../support/clients/raw_client.ts";

const features = new Map([["one", 1], ["three", 3]]);

/** The decoded answer in one version, and what the connection remembers. */
function ask(apiVersion: number, clientSoftwareName = "kcat", clientSoftwareVersion = "1.7.0", expected = {}) {
  const others = [
    { request: fetchRequest },
    { request: brokerHeartbeatRequest, betweenBrokers: true },
    { request: produceRequest },
  ];
  const handler = apiVersionsHandler(others, features, { clusterId: "c", nodeId: 1 });
  const connectionState = { softwareName: null, softwareVersion: null };
  const context = { apiVersion, connectionState } as unknown as RequestContext;
  const writer = new Writer();
  encode(
    apiVersionsResponse,
    apiVersion,
    handler.handle(
      { clientSoftwareName, clientSoftwareVersion, clusterId: null, nodeId: -1, ...expected },
      context,
    ) as never,
    writer,
  );
  return { answer: decode(apiVersionsResponse, apiVersion, joined(writer.finish())), connectionState };
}

Deno.test("ApiVersions lists the version range of every client API, sorted by API key", () => {
  for (let version = 0; version <= apiVersionsRequest.maxVersion; version++) {
    const { answer } = ask(version);
    assert.equal(answer.errorCode, ErrorCode.NONE);
    assert.deepEqual(
      answer.apiKeys,
      [produceRequest, fetchRequest, apiVersionsRequest].map(({ apiKey, minVersion, maxVersion }) => ({
        apiKey,
        minVersion,
        maxVersion,
      })),
    );
  }
});

Deno.test("ApiVersions names finalized features with their level and an epoch", () => {
  const { answer } = ask(4);
  assert.deepEqual(answer.supportedFeatures[1], { name: "three", minVersion: 3, maxVersion: 3 });
  assert.equal(answer.finalizedFeaturesEpoch, 0);
  assert.deepEqual(answer.finalizedFeatures, [
    { name: "one", maxVersionLevel: 1, minVersionLevel: 1 },
    { name: "three", maxVersionLevel: 3, minVersionLevel: 3 },
  ]);
});

Deno.test("ApiVersions remembers the client's software from version 3 on", () => {
  assert.deepEqual(ask(3).connectionState, { softwareName: "kcat", softwareVersion: "1.7.0", library: null });
  assert.deepEqual(ask(2).connectionState, { softwareName: null, softwareVersion: null });
});

Deno.test("ApiVersions returns INVALID_REQUEST for a malformed client software name or version", () => {
  for (const [name, version] of [["", "1"], ["a", ""], ["-a", "1"], ["a", "1-"], ["a b", "1"], ["ä", "1"]]) {
    const { answer, connectionState } = ask(3, name, version);
    assert.equal(answer.errorCode, ErrorCode.INVALID_REQUEST);
    assert.deepEqual(answer.apiKeys, []);
    assert.equal(connectionState.softwareName, null);
  }
});

Deno.test("ApiVersions returns REBOOTSTRAP_REQUIRED for a wrong cluster or node ID (KIP-1242)", () => {
  const codeOf = (clusterId: string | null, nodeId: number) => ask(5, "a", "1", { clusterId, nodeId }).answer.errorCode;
  assert.equal(codeOf("c", 1), ErrorCode.NONE);
  for (const code of [codeOf("c", 2), codeOf("d", 1)]) assert.equal(code, ErrorCode.REBOOTSTRAP_REQUIRED);
  for (const code of [codeOf("c", -1), codeOf(null, 1)]) assert.equal(code, ErrorCode.INVALID_REQUEST);
});
