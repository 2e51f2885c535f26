/**
 * What one greedy user or stranger does to an ordinary producer, and to the memory of a broker with default settings.
 *
 *     deno run -A bench/security/greedy_clients.ts [--only REGEX]
 *     deno run -A bench/security/greedy_clients.ts --generated [--only REGEX] [--connections N]
 *
 * `--generated` sends the largest requests of every API, and lists the worst. The last column is the most CPU time that
 * the event loop spent during one acknowledgement, which other processes hardly affect.
 */

import { parseArgs } from "node:util";
import { fetchRequest } from "../../lib/protocol/messages/fetch.ts";
import { fetchOf, WireClient } from "../../tests/support/brokers/wire_broker.ts";
import {
  BesiegedBroker,
  bombOf,
  fillState,
  greedyUsers,
  hugeCertificates,
  hugeMessages,
  manyGroupsFrame,
  stateRequests,
  tokenRenewals,
  unfinishedRequests,
} from "../../tests/support/security/besieged_broker.ts";
import { largestRequests } from "../../tests/support/security/largest_requests.ts";
import { pause } from "../support/tools.ts";

const LISTED = 10;

const { values } = parseArgs({
  args: Deno.args,
  options: {
    generated: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    connections: { type: "string", default: "4" },
  },
});
const only = new RegExp(values.only);

const tooManyGroups = manyGroupsFrame(260_000);
const manyGroups = manyGroupsFrame(32_000);
const bomb = bombOf(127 << 20);
const loads: Record<string, (broker: BesiegedBroker) => Promise<unknown>> = {
  "none": () => pause(2000),
  "200 handshakes with a huge certificate": hugeCertificates,
  "60 DescribeGroups of 260,000 names": (broker) => broker.flood("nobody", 60, tooManyGroups),
  "60 DescribeGroups of 32,000 names": (broker) => broker.flood("nobody", 60, manyGroups),
  "18 unfinished requests of 100 MiB": (broker) => unfinishedRequests(broker, () => pause(3000)),
  "a message of 31 MiB, opened 64 times at once and 5 times in turn": (broker) => hugeMessages(broker, 5),
  "1,000 renewals of a token": tokenRenewals,
  "10 batches of 127 MiB of zeros, converted for an old client": (broker) =>
    broker.as("tenant", 10, async ({ raw }) => {
      await new WireClient(raw).produce("t", bomb, { version: 9 });
      await raw.send(fetchRequest, 3, fetchOf("t", 0, 3, { partitionMaxBytes: 1 }));
      await raw.connection.read(new Uint8Array(1));
    }),
};
for (const kind of Object.keys(stateRequests)) {
  loads[`${kind} without end`] = (broker) => fillState(broker, kind, 100_000);
}

const rows: { readonly text: string; readonly p99Ms: number; readonly peakMib: number }[] = [];

async function measure(broker: BesiegedBroker, title: string, load: () => Promise<unknown>): Promise<void> {
  const folder = `/proc/${broker.process.pid()}`;
  const cpuMs = () => parseInt(Deno.readTextFileSync(`${folder}/schedstat`)) / 1e6;
  // Resets the peak of resident memory.
  Deno.writeTextFileSync(`${folder}/clear_refs`, "5");
  const times: number[] = [];
  let mostCpuMs = 0;
  await broker.during(load(), async () => {
    const startMs = performance.now();
    const startCpuMs = cpuMs();
    await broker.produce();
    times.push(performance.now() - startMs);
    mostCpuMs = Math.max(mostCpuMs, cpuMs() - startCpuMs);
  });
  const p99Ms = times.sort((a, b) => a - b)[Math.floor(0.99 * times.length)];
  const peakMib = broker.peakBytes() / 2 ** 20;
  const text = `| ${[title, ...[peakMib, times.length, p99Ms, mostCpuMs].map(Math.round)].join(" | ")} |`;
  console.error(text);
  rows.push({ text, p99Ms, peakMib });
}

if (values.generated) {
  await using broker = await BesiegedBroker.start();
  for (const { title, frame } of largestRequests(broker.target)) {
    let bytes: Uint8Array;
    for (const user of greedyUsers.filter((user) => only.test(`${title}, ${user}`))) {
      await measure(
        broker,
        `${title}, ${user}`,
        () => broker.flood(user, Number(values.connections), bytes ??= frame()),
      );
    }
  }
} else {
  for (const [title, load] of Object.entries(loads).filter(([title]) => only.test(title))) {
    await using broker = await BesiegedBroker.start({ "group.initial.rebalance.delay.ms": "0" });
    await measure(broker, title, () => load(broker));
  }
}

const worst = (key: "p99Ms" | "peakMib", count: number) => rows.toSorted((a, b) => b[key] - a[key]).slice(0, count);
const listed = values.generated ? new Set([...worst("p99Ms", LISTED), ...worst("peakMib", 1)]) : rows;
const table = [
  "| Load | Peak memory, MiB | Acks | Ack p99, ms | Most CPU during an ack, ms |",
  "|---|---|---|---|---|",
  ...Array.from(listed, ({ text }) => text),
  `\n${
    rows.filter(({ p99Ms, peakMib }) => p99Ms < 250 && peakMib < 1024).length
  } of ${rows.length} loads stay below 250 ms and 1 GiB.`,
].join("\n");
console.log(table);
