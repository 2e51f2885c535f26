/** Compares the answers of kaas and of a running Apache Kafka to generated scripts. See tests/oracle/README.md. */

import assert from "node:assert/strict";
import { runOracle } from "../../oracle/setups.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { brokersAreOwned, lacksKafka } from "../../support/processes/broker_process.ts";
import { seeds } from "../../support/seeds.ts";

const ignore = !brokersAreOwned || clientCommand("oracle") === null || lacksKafka("the live oracle");

Deno.test("kaas answers as a running Kafka does", { ignore }, async () => {
  const scripts = seeds(48).map((seed) => 1000 + seed); // lower seeds are recorded
  assert.equal(await runOracle("single", ["-seed", `${scripts[0]}`, "-runs", `${scripts.length}`]), 0);
});
