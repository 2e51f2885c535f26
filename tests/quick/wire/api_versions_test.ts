/** ApiVersions on the wire, and that every API answers in every version that it lists. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import type { Broker } from "../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../lib/broker/handlers/table.ts";
import { responseHeaderVersion } from "../../../lib/protocol/header.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { type AnyMessage, defaultOf } from "../../../lib/protocol/schema.ts";
import { type WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";

const newest = apiVersionsRequest.maxVersion;
const software = { clientSoftwareName: "a-client", clientSoftwareVersion: "1.0" };

/** A request frame of bytes that follow the length. */
function frame(apiKey: number, apiVersion: number, correlationId: number, rest: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(12 + rest.length);
  const view = new DataView(bytes.buffer);
  view.setInt32(0, 8 + rest.length);
  view.setInt16(4, apiKey);
  view.setInt16(6, apiVersion);
  view.setInt32(8, correlationId);
  bytes.set(rest, 12);
  return bytes;
}

Deno.test("ApiVersions answers an unknown version with UNSUPPORTED_VERSION in v0, and keeps the connection", async () => {
  await withWireBroker(async ({ client }) => {
    const nullClientId = [0xff, 0xff];
    for (const version of [newest + 1, 99, 0x7fff, -1]) {
      for (const body of [[], [0], [0xff, 0xff, 0xff, 0xff, 0xff], Array.from({ length: 300 }, (_, at) => at & 0xff)]) {
        await client.sendBytes(frame(18, version, 4711, [...nullClientId, ...body]));
        const reply = await client.receiveFrame();
        const expected = [0, 0, 0x12, 0x67, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, newest];
        assert.deepEqual([...reply ?? []], expected, `version ${version}`);
      }
      assert.equal((await client.call(apiVersionsRequest, apiVersionsResponse, 0, software)).errorCode, 0);
    }
  });
});

Deno.test("ApiVersions uses response header v0 in every version, and lists each client API once", async () => {
  await withWireBroker(async ({ client }) => {
    const handlers = handlersOf({} as Broker).filter(({ betweenBrokers, isListedFor }) =>
      !betweenBrokers && !isListedFor
    );
    for (let version = 0; version <= newest; version++) {
      const reply = await client.call(apiVersionsRequest, apiVersionsResponse, version, software);
      assert.equal(reply.errorCode, ErrorCode.NONE);
      const listed = reply.apiKeys.map(({ apiKey, minVersion, maxVersion }) => [apiKey, minVersion, maxVersion]);
      const served = handlers.map(({ request }) => [request.apiKey, request.minVersion, request.maxVersion]);
      assert.deepEqual(listed, served.sort(([a], [b]) => a - b));
    }
  });
});

Deno.test("ApiVersions returns INVALID_REQUEST for malformed client software fields, and keeps the connection", async () => {
  await withWireBroker(async ({ client }) => {
    for (let version = 3; version <= newest; version++) {
      for (
        const wrong of [{ clientSoftwareName: "" }, { clientSoftwareName: "-a" }, { clientSoftwareVersion: "1 0" }]
      ) {
        const refused = await client.call(apiVersionsRequest, apiVersionsResponse, version, { ...software, ...wrong });
        assert.deepEqual([refused.errorCode, refused.apiKeys], [ErrorCode.INVALID_REQUEST, []]);
      }
      const { errorCode } = await client.call(apiVersionsRequest, apiVersionsResponse, version, software);
      assert.equal(errorCode, ErrorCode.NONE);
    }
  });
});

/** The emptiest request there is; Produce has to ask for an answer. */
function emptiest(request: AnyMessage): Record<string, unknown> {
  const values = Object.fromEntries(request.members.map(({ name, spec }) => [name, defaultOf(spec)]));
  return request.apiKey === 0 ? { ...values, acks: -1 } : values;
}

/** What becomes of the emptiest request: the reply is in the layout of its version to the last byte, or there is none. */
async function answers(wire: WireBroker, request: AnyMessage, response: AnyMessage, version: number): Promise<boolean> {
  for (const clientId of [null, "", "name"]) {
    using client = await RawClient.connect(wire.port, { clientId });
    const sent = await client.send(request, version, emptiest(request));
    const bytes = await client.receiveFrame();
    if (bytes === null) return false;
    assert.equal(new DataView(bytes.buffer).getInt32(0), sent);
    if (responseHeaderVersion(response, version) === 1) assert.equal(bytes[4], 0, "no tagged fields in the header");
  }
  wire.client.clientId = null;
  await wire.client.call(request, response, version, emptiest(request));
  return true;
}

Deno.test("Each API answers in each of its versions, whatever the client id", (t) =>
  withWireBroker(async (wire) => {
    for (const { request, response } of handlersOf({} as Broker)) {
      await t.step(request.name, async () => {
        for (let version = request.minVersion; version <= request.maxVersion; version++) {
          assert.ok(await answers(wire, request, response, version), `version ${version} closes the connection`);
        }
      });
    }
  }));
