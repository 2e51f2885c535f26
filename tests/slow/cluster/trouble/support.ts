/** What the tests of a troubled volume do with a cluster: mostly through kcat, which retries as real clients do. */

import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/clock.ts";
import { produceRequest, produceResponse } from "../../../../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { SESSION_MS, type TestCluster } from "../../../support/brokers/cluster_load.ts";
import { batchOf, WireClient } from "../../../support/brokers/wire_broker.ts";
import { kcat } from "../../../support/clients/kcat.ts";
import { RawClient } from "../../../support/clients/raw_client.ts";
import { clientCommand } from "../../../support/clients/toolchain.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";
import { brokerIsKaas, type BrokerProcess, brokersAreOwned, until } from "../../../support/processes/broker_process.ts";
import { ask, healthPortOf } from "../../../support/processes/health_checks.ts";

export const settings = { "health-listen": "127.0.0.1:0", "group.initial.rebalance.delay.ms": "0" };

/** A test that needs broker processes, kcat, and what `canRun` stands for. */
export function troubleTest(name: string, canRun: boolean, fn: () => Promise<void>): void {
  const ignore = !brokersAreOwned || !brokerIsKaas || clientCommand("kcat") === null || !canRun;
  Deno.test({ name, ignore, fn });
}

async function kcatLines({ brokers }: TestCluster, args: string[], input = ""): Promise<string[]> {
  const bootstrap = brokers.filter((broker) => broker.pid() !== 0).map(({ bootstrap }) => bootstrap).join();
  const { success, stdout, stderr } = await kcat(bootstrap, args, input ? new TextEncoder().encode(input) : undefined);
  assert.ok(success, stderr);
  return new TextDecoder().decode(stdout).split("\n").slice(0, -1);
}

/** Writes one record to partition 0. */
export async function write(cluster: TestCluster, topic: string, value: string): Promise<void> {
  const options = ["-X", "enable.idempotence=true", "-X", "message.timeout.ms=60000"];
  await kcatLines(cluster, ["-P", "-t", topic, "-p", "0", ...options], value);
}

/** Reads the committed records of a topic. With a group, starts at its offsets and commits. */
export function read(cluster: TestCluster, topic: string, group?: string): Promise<string[]> {
  const mode = group === undefined
    ? ["-C", "-t"]
    : ["-X", "auto.offset.reset=earliest", "-X", "session.timeout.ms=6000", "-G", group];
  return kcatLines(cluster, ["-q", "-e", "-X", "fetch.wait.max.ms=20", ...mode, topic]);
}

/** Runs requests on a new connection. */
export async function onWire<T>({ port }: BrokerProcess, use: (wire: WireClient) => Promise<T>): Promise<T> {
  using client = await RawClient.connect(port);
  return await use(new WireClient(client));
}

/** Sends one request with a record for each of the first partitions. Returns the distinct error codes. */
export function writeEach(broker: BrokerProcess, topic: string, partitions: number, value = "x"): Promise<number[]> {
  return onWire(broker, async (wire) => {
    const input = wire.produceInput(topic, Array(partitions).fill(batchOf([value])));
    const { responses } = await wire.client.call(produceRequest, produceResponse, 12, input);
    return [...new Set(responses[0].partitionResponses.map(({ errorCode }) => errorCode))];
  });
}

/** Repeats {@link writeEach} until all partitions take their record. */
export async function untilEachWritten(broker: BrokerProcess, topic: string, partitions: number): Promise<void> {
  await until(async () => String(await writeEach(broker, topic, partitions)) === "0", `all of ${topic}`, 120_000);
}

/** Writes a record in a transaction on a single broker. Returns a function that commits it. */
export async function beginTransaction(broker: BrokerProcess, topic: string, value: string) {
  const producer = new TransactionalClient(
    {
      clock: systemClock,
      topicIdOf: () => ZERO_UUID,
      at: () => ({
        call: (request, response, version, input) =>
          onWire(broker, ({ client }) => client.call(request, response, version, input) as never),
      }),
    },
    "open",
    1,
  );
  await until(async () => await producer.init({ timeoutMs: 300_000 }) === 0, "a producer id");
  assert.deepEqual(await producer.add(topic, [0]), [0]);
  await until(async () => await producer.produce(topic, 0, [value]) === 0, "a transactional write");
  return () => until(async () => await producer.end(true) === 0, "the commit");
}

/** Waits until `/healthz` gives this reason or, for null, none. */
export async function untilHealth(broker: BrokerProcess, reason: RegExp | null): Promise<void> {
  await until(
    async () => {
      const answer = await ask(healthPortOf(broker), "/healthz");
      return reason === null ? answer?.status === 200 : reason.test(answer?.text ?? "");
    },
    `health: ${reason}`,
    60_000,
  );
}

/** Waits until a session would have ended without renewals. */
export function outlastSession(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, SESSION_MS + 300));
}

export function assertSessionsKept({ brokers }: TestCluster): void {
  for (const broker of brokers) assert.doesNotMatch(broker.logs(), /session (expired|revoked)|unexpected failure/);
}
