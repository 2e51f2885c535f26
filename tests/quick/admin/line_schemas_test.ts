/** The guard of `kaas produce --json` against schema IDs from another registry. */

import assert from "node:assert/strict";
import { RecordEncoder } from "../../../lib/admin/records/line_schemas.ts";
import { RegistryError } from "../../../lib/registry/api.ts";

async function encodeWhileRegistrySays(code) {
  const registry = { call: () => Promise.reject(new RegistryError(code, "the registry's answer")) };
  const encoder = await RecordEncoder.open(registry, "orders", {});
  await encoder.encode({ formerTopic: "orders", value: Uint8Array.of(0, 0, 0, 0, 7, 2) });
}

Deno.test("An exported line with a schema ID is refused while the registry is down", async () => {
  await assert.rejects(encodeWhileRegistrySays(50301), /the registry's answer/);
});

Deno.test("An exported line with a schema ID is written if the registry lacks the ID, or denies access", async () => {
  await assert.doesNotReject(encodeWhileRegistrySays(40403));
  await assert.doesNotReject(encodeWhileRegistrySays(40301));
});
