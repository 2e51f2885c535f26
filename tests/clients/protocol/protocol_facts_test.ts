/** Keeps the generated file that `facts_test.ts` relies on equal to its source. */

import assert from "node:assert/strict";
import { factsFile, generateFacts } from "../../support/clients/protocol_facts.ts";
import { installedFolder } from "../../support/clients/toolchain.ts";

const client = installedFolder("kafka-clients-4.4");

Deno.test("The committed protocol facts are those of the kafka-clients jar", { ignore: client === null }, () => {
  assert.deepEqual(Deno.readTextFileSync(factsFile).split("\n"), generateFacts(client!).split("\n"));
});
