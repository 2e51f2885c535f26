/**
 * The cost of authorization: broker CPU per GB with ACLs in force, against two brokers without an authorizer.
 *
 *     deno run -A bench/security/authorization.ts [--rounds N] [--megabytes N] [--acls N]
 *
 * The cost is per request and partition, so the batches are small and nothing waits for a sync. The difference between
 * the two open brokers is the noise. Turns are short, so that whatever else the machine does affects all three alike.
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { batchOf, WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { LooseClient } from "../../tests/support/clients/loose_client.ts";
import { Brokers, type MeasuredBroker } from "../support/brokers.ts";
import { cpuSeconds } from "../support/tools.ts";

const PARTITIONS = [0, 1, 2, 3, 4, 5];
const RECORDS = 4;
const TOPIC = "t1";
const WARM_UP_ROUNDS = 50;

const { values } = parseArgs({
  args: Deno.args,
  options: {
    rounds: { type: "string", default: "150" },
    megabytes: { type: "string", default: "1" },
    acls: { type: "string", default: "10000" },
  },
});

const batch = batchOf(new Array(RECORDS).fill("x".repeat(1024)));
const requestBytes = batch.length * PARTITIONS.length;
const requests = Math.ceil(Number(values.megabytes) * 1e6 / requestBytes);

/** Returns a function that produces and fetches the batches of one round. */
async function loadOf({ port }: MeasuredBroker): Promise<() => Promise<void>> {
  const client = await LooseClient.connect(port);
  const wire = new WireClient(client.raw);
  await wire.createTopic(TOPIC, { "flush.messages": "1000000000" }, PARTITIONS.length);
  const input = wire.produceInput(TOPIC, PARTITIONS.map(() => batch));
  let offset = 0;
  return async () => {
    for (let sent = 0; sent < requests; sent++, offset += RECORDS) {
      await client.call("Produce", input);
      const { responses } = await client.call("Fetch", wire.fetchInput(TOPIC, PARTITIONS.map(() => offset)));
      assert.equal(responses[0].partitions[0].records.length, batch.length);
    }
  };
}

const brokers = await Brokers.open({ kafka: "" });
try {
  const settings = ["authorizer.class.name=StandardAuthorizer", "allow.everyone.if.no.acl.found=true"];
  const all = [
    await brokers.kaas("open"),
    await brokers.kaas("open-again"),
    await brokers.kaas("acls", undefined, settings),
  ];
  using admin = await LooseClient.connect(all[2].port);
  const others = Array.from(
    { length: Number(values.acls) - 1 },
    (_, at) => ({ principal: `User:u${at}`, name: `t${at % 1000}` }),
  );
  await admin.grant({ principal: "User:ANONYMOUS", patternType: "prefix", operation: "All" }, ...others);
  const loads = await Promise.all(all.map(loadOf));
  const cpuAfter = async (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      for (const at of loads.keys()) await loads[(at + round) % loads.length]();
    }
    return all.map(({ pid }) => cpuSeconds(pid));
  };
  const before = await cpuAfter(WARM_UP_ROUNDS);
  const after = await cpuAfter(Number(values.rounds));
  const costs = after.map((seconds, at) =>
    (seconds - before[at]) * 1e9 / (Number(values.rounds) * requests * requestBytes)
  );
  const rows = costs.map((cost, at) => `| ${all[at].name} | ${cost.toFixed(2)} | ${(cost / costs[0]).toFixed(3)} |`);
  const table = ["| Broker | CPU s per GB | Against open |", "|---|---|---|", ...rows].join("\n");
  console.log(table);
} finally {
  await brokers.stop();
}
