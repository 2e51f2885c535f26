/**
 * What a scrape costs a broker with many partitions, and a group that has an offset in each:
 *
 *     deno run -A bench/scrape.ts [--topics N] [--scrapes N]
 *
 * A topic has 100 partitions. A client sends one request after the other meanwhile; its waits show stalls.
 */

import { parseArgs } from "node:util";
import { apiVersionsRequest, apiVersionsResponse } from "../lib/protocol/messages/api_versions.ts";
import { WireClient } from "../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../tests/support/clients/raw_client.ts";
import { commit, scrapeText } from "../tests/support/metrics/scrape.ts";
import { Brokers, freePort, kaasCommand } from "./support/brokers.ts";

const PARTITIONS = 100;
const { values } = parseArgs({
  args: Deno.args,
  options: { topics: { type: "string", default: "100" }, scrapes: { type: "string", default: "20" } },
});
const pause = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** Scrapes from another process, so that reading the text does not delay the client. Returns the time in ms. */
async function scrapeMs(port: number, encoding: string): Promise<number> {
  const flags = ["-sf", "-o", "/dev/null", "-w", "%{time_total}", "-H", `accept-encoding: ${encoding}`];
  const { success, stdout } = await new Deno.Command("curl", { args: [...flags, `http://127.0.0.1:${port}/metrics`] })
    .output();
  if (!success) throw new Error("the scrape failed");
  return 1000 * Number(new TextDecoder().decode(stdout));
}

async function measure(label: string, client: RawClient, work: () => Promise<number | void>): Promise<void> {
  const times: number[] = [];
  const waits: number[] = [];
  for (let round = 0; round < Number(values.scrapes); round++) {
    let longestMs = 0;
    let isDone = false;
    const working = work().finally(() => isDone = true);
    while (!isDone) {
      const startMs = performance.now();
      await client.call(apiVersionsRequest, apiVersionsResponse, 0, {
        clientSoftwareName: "",
        clientSoftwareVersion: "",
      });
      longestMs = Math.max(longestMs, performance.now() - startMs);
      await pause(1);
    }
    const ms = await working;
    if (ms !== undefined) times.push(ms);
    waits.push(longestMs);
    await pause(100);
  }
  const cells = [times, waits].flatMap((all) => [all.sort((a, b) => a - b)[all.length >> 1], all.at(-1)]);
  console.log(`| ${label} | ${cells.map((ms) => ms?.toFixed(1) ?? "").join(" | ")} |`);
}

const brokers = await Brokers.open({ kafka: "" });
try {
  const port = freePort();
  const broker = await brokers.kaas("kaas", [...kaasCommand(), "--health-listen", `127.0.0.1:${port}`]);
  using client = await RawClient.connect(broker.port);
  for (let topic = 0; topic < Number(values.topics); topic++) {
    await new WireClient(client).createTopic(`topic-${topic}`, {}, PARTITIONS);
    await commit([broker], "group", `topic-${topic}`, Array(PARTITIONS).fill(0));
  }
  const partitions = Math.min(10_000, Number(values.topics) * PARTITIONS);
  let text: string;
  while ((text = await scrapeText(port)).split("\nkafka_consumergroup_lag{").length <= partitions) await pause(1000);
  console.log(
    `${partitions} partitions, ${text.match(/^\w/gm)?.length} series, ${(text.length / 1e6).toFixed(1)} MB\n`,
  );
  console.log("| ms | scrape, median | max | longest wait of a client, median | max |\n|---|---:|---:|---:|---:|");
  await measure("no scrape", client, () => pause(100));
  for (const encoding of ["identity", "gzip"]) await measure(encoding, client, () => scrapeMs(port, encoding));
} finally {
  await brokers.stop();
}
