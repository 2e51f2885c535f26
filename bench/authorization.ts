/**
 * The cost of authorization: broker CPU per GB with 10,000 ACLs in force, against two brokers without an authorizer.
 *
 *     deno run -A bench/authorization.ts [--rounds N] [--megabytes N] [--write]
 *
 * The cost is per request and partition, so the batches are small and nothing waits for a sync. The difference between
 * the two open brokers is the noise.
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { LooseClient } from "../tests/support/clients/loose_client.ts";
import { batchOf, WireClient } from "../tests/support/brokers/wire_broker.ts";
import { Brokers, type MeasuredBroker } from "./brokers.ts";
import { putResults } from "./results.ts";
import { cpuSeconds, median } from "./tools.ts";

const PARTITIONS = [0, 1, 2, 3, 4, 5];
const RECORDS = 16;

const { values } = parseArgs({
  args: Deno.args,
  options: {
    rounds: { type: "string", default: "9" },
    megabytes: { type: "string", default: "600" },
    write: { type: "boolean", default: false },
  },
});

/** Produces and fetches each batch in turn. Returns CPU seconds per GB. */
async function measure({ port, pid }: MeasuredBroker, topic: string): Promise<number> {
  using client = await LooseClient.connect(port);
  const wire = new WireClient(client.raw);
  await wire.createTopic(topic, { "flush.messages": "1000000000" }, PARTITIONS.length);
  const batch = batchOf(new Array(RECORDS).fill("x".repeat(1024)));
  const input = wire.produceInput(topic, PARTITIONS.map(() => batch));
  const [bytes, startCpu] = [Number(values.megabytes) * 1e6, cpuSeconds(pid)];
  for (let sent = 0; sent * batch.length * PARTITIONS.length < bytes; sent++) {
    await client.call("Produce", input);
    const { responses } = await client.call("Fetch", wire.fetchInput(topic, PARTITIONS.map(() => sent * RECORDS)));
    assert.equal(responses[0].partitions[0].records.length, batch.length);
  }
  const seconds = cpuSeconds(pid) - startCpu;
  await wire.deleteTopic(topic);
  return seconds * 1e9 / bytes;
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
  const others = Array.from({ length: 9999 }, (_, at) => ({ principal: `User:u${at}`, name: `t${at % 1000}` }));
  await admin.grant({ principal: "User:ANONYMOUS", patternType: "prefix", operation: "All" }, ...others);
  const runs: number[][] = all.map(() => []);
  // The first round is a warm-up, and each round starts with another broker.
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const index of all.map((_, at) => (at + round) % all.length)) {
      const cost = await measure(all[index], `t${round}`);
      if (round > 0) runs[index].push(cost);
    }
  }
  const rows = runs.map((own, index) => {
    const ratio = median(own.map((cost, round) => cost / runs[0][round]));
    return `| ${all[index].name} | ${median(own).toFixed(2)} | ${ratio.toFixed(3)} |`;
  });
  const table = ["| Broker | CPU s per GB | Against open |", "|---|---|---|", ...rows].join("\n");
  console.log(table);
  if (values.write) await putResults("authorization", table);
} finally {
  await brokers.stop();
}
