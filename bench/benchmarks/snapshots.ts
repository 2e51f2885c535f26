/**
 * What clones and snapshots cost.
 *
 * Clones a large topic, beside a copy of its folder. Then takes snapshots of many partitions while a producer
 * writes one record at a time, and compares its longest wait with that in an equal time without a snapshot.
 */

import { Command } from "@commander-js/extra-typings";
import { call } from "../../lib/admin/operations/call.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { Brokers } from "../support/brokers.ts";
import { numberFlag } from "../support/flags.ts";
import { median, output, pause } from "../support/tools.ts";

const ROUNDS = 5;
const LARGE_PARTITIONS = 10;

async function timed(run: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await run();
  return performance.now() - startMs;
}

function row(name: string, times: readonly number[]): void {
  console.log(`| ${name} | ${median(times).toFixed(0)} | ${Math.max(...times).toFixed(0)} |`);
}

const rounds = <T>(run: (round: number) => Promise<T>) => Array.fromAsync({ length: ROUNDS }, (_, round) => run(round));

export const snapshotsBenchmark = new Command("snapshots")
  .description("A clone beside a copy, and how long a snapshot holds a producer")
  .addOption(numberFlag("--gigabytes <n>", "size of the cloned topic", 10))
  .addOption(numberFlag("--partitions <n>", "partitions in the snapshot", 1000))
  .action(async (flags) => {
    const brokers = await Brokers.open({ kafka: "" });
    try {
      const { port, dataFolder } = await brokers.kaas("kaas");
      const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port }], timeoutMs: 60_000 });
      using raw = await RawClient.connect(port);
      const wire = new WireClient(raw);
      console.log("| | median, ms | longest, ms |\n|---|---:|---:|");

      await wire.createTopic("large", {}, LARGE_PARTITIONS);
      const megabyte = buildBatch({ timestamp: Date.now(), records: [{ value: new Uint8Array(1e6).fill(1) }] });
      for (let at = 0; at < flags.gigabytes * 1000; at++) {
        await wire.append("large", megabyte, { partition: at % LARGE_PARTITIONS });
      }
      const clone = (round: number) =>
        call(client, "CloneTopic", { topic: "large", newName: `clone-${round}` }, { subject: "clone" });
      row(`Clone ${flags.gigabytes} GB`, await rounds((round) => timed(() => clone(round))));
      const copy = brokers.folder("copy");
      row("Copy them with `cp`, once", [await timed(() => output("cp", ["-r", `${dataFolder}/large`, copy]))]);
      await Deno.remove(copy, { recursive: true });

      await wire.createTopic("many", {}, flags.partitions);
      for (let partition = 0; partition < flags.partitions; partition++) {
        await wire.append(
          "many",
          { producerId: 1, producerEpoch: 0, baseSequence: 0, records: [{ value: "a" }] },
          { partition },
        );
      }
      const longestAckDuring = async (work: Promise<unknown>) => {
        let longestMs = 0;
        let isDone = false;
        void work.finally(() => isDone = true);
        while (!isDone) {
          longestMs = Math.max(
            longestMs,
            await timed(() => wire.append("many", { records: [{ value: "b" }] })),
          );
        }
        return longestMs;
      };
      const results = await rounds(async () => {
        const taking = call(client, "CreateSnapshot", { name: null, topics: ["many"] }, { subject: "snapshot" });
        const [totalMs, ackMs] = await Promise.all([timed(() => taking), longestAckDuring(taking)]);
        return { ...await taking, totalMs, ackMs, usualMs: await longestAckDuring(pause(totalMs)) };
      });
      row(`Snapshot of ${flags.partitions} partitions`, results.map(({ totalMs }) => totalMs));
      row("Acknowledgements held", results.map(({ heldMs }) => heldMs));
      row("Longest acknowledgement during the snapshot", results.map(({ ackMs }) => ackMs));
      row("Longest acknowledgement without one", results.map(({ usualMs }) => usualMs));
      client.close();
    } finally {
      await brokers.stop();
    }
  });
