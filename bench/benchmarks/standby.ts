/**
 * Continuous backup and a promotion, with SeaweedFS 30 ms away: 1 MB/s over 1,000 partitions. A broker without backups takes
 * the same load at the same time, so that both meet the same noise.
 */

import { Buffer } from "node:buffer";
import { createServer, request as forward } from "node:http";
import { Command } from "@commander-js/extra-typings";
import { decodeIncrement } from "../../lib/backup/increments/increment.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../lib/protocol/messages/describe_log_dirs.ts";
import { pathsIn } from "../../tests/support/backup/support.ts";
import { batchOf, WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { admin } from "../../tests/support/processes/admin.ts";
import { type BrokerOptions, kaasCommand, startBroker, until } from "../../tests/support/processes/broker_process.ts";
import { freePort } from "../../tests/support/processes/ports.ts";
import { S3Server } from "../../tests/support/processes/s3_server.ts";
import { temporaryFolder } from "../../tests/support/volumes/temporary_folder.ts";
import { KEYED } from "../results/keyed.ts";
import { numberFlag } from "../support/flags.ts";
import { cpuSeconds, findTools, kload, output, pause } from "../support/tools.ts";

const DISTANCE_MS = 30;
const WARM_UP_SECONDS = 15;
const REPLAYED_SECONDS = 280;

/** Passes requests on after a delay, and notes what they move. */
function distantStore({ endpoint }: S3Server) {
  const seen = { uploadedBytes: 0, puts: 0, gets: [] as string[], worstLossMs: 0 };
  let storedUntilMs = Infinity;
  const server = createServer(async (request, response) => {
    const body = Buffer.concat(await Array.fromAsync<Uint8Array>(request));
    await pause(DISTANCE_MS);
    const { method, headers, url = "" } = request;
    forward(endpoint + url, { method, headers }, (answer) => {
      seen.uploadedBytes += body.length;
      if (method === "PUT") seen.puts++;
      if (method === "GET" && /\/(data|increments)\//.test(url)) seen.gets.push(url);
      if (method === "PUT" && /\/increments\/[\d-]+$/.test(url)) {
        seen.worstLossMs = Math.max(seen.worstLossMs, Date.now() - storedUntilMs);
        storedUntilMs = decodeIncrement(body).takenMs;
      }
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
    }).on("error", () => response.destroy()).end(body);
  });
  const port = freePort();
  server.listen(port, "127.0.0.1");
  return { seen, endpoint: `http://127.0.0.1:${port}`, [Symbol.dispose]: () => server.close().closeAllConnections() };
}

export const standbyBenchmark = new Command("standby")
  .description("Continuous backup to a store 30 ms away: RPO, traffic, CPU, latency, and a promotion")
  .addOption(numberFlag("--seconds <n>", "length of the load", 600))
  .action(({ seconds }) => measure(seconds));

async function measure(seconds: number): Promise<void> {
  const tools = await findTools();
  await using cleanup = new AsyncDisposableStack();
  const second = cleanup.use(temporaryFolder()).path;
  const s3 = cleanup.use(await S3Server.start());
  const { seen, endpoint } = cleanup.use(distantStore(s3));
  for (const [name, value] of Object.entries({ ...s3.environment, AWS_ENDPOINT_URL: endpoint })) {
    Deno.env.set(name, value);
  }
  const [program, ...prefix] = kaasCommand().slice(0, -1);
  const kaas = (command: string) => output(program, [...prefix, ...command.split(" ")]);
  const start = async (options: BrokerOptions) => cleanup.adopt(await startBroker(options), (broker) => broker.stop());
  const brokers = [await start({}), await start({ settings: { "backup.url": s3.url } })];
  const load = (seconds: number) =>
    Promise.all(brokers.map(async ({ bootstrap, pid }) => {
      const before = cpuSeconds(pid());
      const { ack_ms } = await kload(
        tools,
        bootstrap,
        `latency ${KEYED} --topic t --partitions 1000 --rate 1000 --duration ${seconds}s`,
        seconds + 170,
      );
      return { p99: ack_ms.p99, cpu: 100 * (cpuSeconds(pid()) - before) / seconds };
    }));
  const writtenBytes = async () => {
    using client = await RawClient.connect(brokers[1].port);
    const { results: [{ topics }] } = await client.call(describeLogDirsRequest, describeLogDirsResponse, 2, {
      topics: null,
    });
    return topics.flatMap(({ partitions }) => partitions).reduce((sum, { partitionSize }) => sum + partitionSize, 0);
  };
  const row = (name: string, ...figures: number[]) =>
    console.log(`| ${name} | ${figures.map((one) => Number(one.toPrecision(3))).join("; ")} |`);

  await load(WARM_UP_SECONDS);
  await admin("backup run", brokers[1]);
  const before = { ...seen, writtenBytes: await writtenBytes() };
  // Before and after the load, nothing is written that could be lost.
  void pause(5000).then(() => seen.worstLossMs = 0);
  const [plain, backedUp] = await load(seconds);
  const { worstLossMs } = seen;
  await admin("backup run", brokers[1]);
  console.log("| | |\n|---|---|");
  row("Worst RPO, s", worstLossMs / 1000);
  row("Uploaded ÷ written", (seen.uploadedBytes - before.uploadedBytes) / (await writtenBytes() - before.writtenBytes));
  row("PUTs/s", (seen.puts - before.puts) / seconds);
  row("CPU without; with backups, % of a core", plain.cpu, backedUp.cpu);
  row("Ack p99 without; with backups, ms", plain.p99, backedUp.p99);
  // A promotion takes longest just before the next backup.
  await load(Math.min(seconds, REPLAYED_SECONDS));
  await Promise.all(brokers.map((broker) => broker.kill()));

  seen.gets.length = 0;
  await kaas(`backup verify ${s3.url}`);
  row("verify: GETs for each object", seen.gets.length / new Set(seen.gets).size);
  await kaas(`standby ${s3.url} --data ${second} --once`);
  row("Increments to replay", pathsIn(second, /increments/).length);
  const startMs = performance.now();
  await kaas(`promote --data ${second} --yes`);
  const promotedMs = performance.now();
  using client = await RawClient.connect((await start({ dataFolder: second })).port);
  await until(
    async () => (await new WireClient(client).produce("t", batchOf(["first"]))).errorCode === 0,
    "an acknowledgement",
  );
  row(
    "promote; until the first acknowledgement, s",
    (promotedMs - startMs) / 1000,
    (performance.now() - startMs) / 1000,
  );
}
