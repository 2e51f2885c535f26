/** A broker in a memory cgroup. Needs the right to create a cgroup below that of the test. */

import assert from "node:assert/strict";
import process from "node:process";
import { produceRequest, produceResponse } from "../../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { batchOf, WireClient } from "../support/brokers/wire_broker.ts";
import { RawClient, requestFrame } from "../support/clients/raw_client.ts";
import { brokerIsKaas, brokersAreOwned, startBroker } from "../support/processes/broker_process.ts";

const CLIENTS = 24;

/** Deno itself uses /proc and /sys only with all rights. Returns the output, or null after a failure. */
function shell(script: string): string | null {
  const { success, stdout } = new Deno.Command("sh", { args: ["-ec", script] }).outputSync();
  return success ? new TextDecoder().decode(stdout) : null;
}

/** Creates a cgroup of version 1 or 2; null if that is not allowed. */
function cgroupOf(limit: string) {
  const own = shell("cat /proc/self/cgroup") ?? "";
  const v1 = /:memory:(.*)/.exec(own)?.[1];
  const folder = `/sys/fs/cgroup${v1 ? `/memory${v1}` : /^0::(.*)/m.exec(own)?.[1]}/kaas-test-${Deno.pid}`;
  const remove = () => void shell(`rmdir '${folder}'`);
  if (shell(`mkdir '${folder}'; echo ${limit} > '${folder}/memory.${v1 ? "limit_in_bytes" : "max"}'`) === null) {
    remove();
    return null;
  }
  return { wrapper: ["sh", "-ec", `echo $$ > '${folder}/cgroup.procs'; exec "$@"`, "sh"], [Symbol.dispose]: remove };
}

function hasCgroups(): boolean {
  using cgroup = cgroupOf("1G");
  if (cgroup === null) console.error("tests: IGNORED: memory limits need the right to create a memory cgroup");
  return cgroup !== null;
}

const ignore = !brokersAreOwned || !brokerIsKaas || !("constrainedMemory" in process) || !hasCgroups();

Deno.test("A broker refuses a memory limit that is too small", { ignore }, async () => {
  using cgroup = cgroupOf("255M")!;
  const starting = startBroker({ wrapper: cgroup.wrapper }).then((broker) => broker.stop());
  await assert.rejects(starting, /limit is 255 MiB, and this broker needs at least \d+ MiB/);
});

Deno.test("A broker slows down clients that send more at once than its memory limit", { ignore }, async () => {
  using cgroup = cgroupOf("416M")!;
  const broker = await startBroker({ wrapper: cgroup.wrapper });
  await using _ = { [Symbol.asyncDispose]: broker.stop };
  using admin = await RawClient.connect(broker.port);
  const wire = new WireClient(admin);
  await wire.createTopic("t", {}, CLIENTS);
  const records = batchOf(["x".repeat(1_000_000)]);
  const partitionData = Array.from({ length: CLIENTS }, (_, index) => ({ index, records }));
  const topicData = [{ name: "t", topicId: ZERO_UUID, partitionData }];
  const produce = { transactionalId: null, acks: -1, timeoutMs: 120_000, topicData };
  const frame = requestFrame(produceRequest, 9, produce, { correlationId: 0 });
  await Promise.all(partitionData.map(async ({ index: partition }) => {
    using client = await RawClient.connect(broker.port);
    await client.sendBytes(frame);
    await client.receive(produceResponse, 9);
    await wire.fetch("t", 0, { client, partition, partitionMaxBytes: 16_000_000 });
  }));
  assert.equal((await wire.fetch("t", 0)).highWatermark, CLIENTS);
});
