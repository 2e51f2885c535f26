/** A broker in a memory cgroup. Needs the right to create a cgroup below that of the test. */

import assert from "node:assert/strict";
import process from "node:process";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { startServed } from "../../clients/console/served.ts";
import { overload } from "../../support/brokers/overload.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { brokerIsKaas, brokersAreOwned, startBroker, until } from "../../support/processes/broker_process.ts";
import { isAvailable } from "../../support/processes/programs.ts";
import { Rest, submitted } from "../../support/schemas/rest.ts";

const MIB = 1 << 20;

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
  return isAvailable("the right to create a memory cgroup", cgroup !== null);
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
  await overload(broker);
});

Deno.test("A 256 MiB broker rejects excess connections, and batches that expand past 4 MiB", { ignore }, async () => {
  using cgroup = cgroupOf("256M")!;
  const broker = await startBroker({ wrapper: cgroup.wrapper });
  await using stack = new AsyncDisposableStack();
  stack.defer(broker.stop);
  const wire = new WireClient(stack.use(await RawClient.connect(broker.port)));
  await wire.createTopic("t", { "compression.type": "lz4" });

  let connections = 0;
  await assert.rejects(async () => {
    for (; connections < 1024; connections++) {
      const client = stack.use(await RawClient.connect(broker.port));
      await client.call(apiVersionsRequest, apiVersionsResponse, 0, {
        clientSoftwareName: "",
        clientSoftwareVersion: "",
      });
    }
  });
  assert.ok(connections > 1000, `only ${connections} connections`);

  for (const compression of [Compression.gzip, Compression.zstd, Compression.lz4]) {
    const produce = async (bytes: number) => {
      const batch = buildBatch({ timestamp: Date.now(), compression, records: [{ value: new Uint8Array(bytes) }] });
      return (await wire.produce("t", batch)).errorCode;
    };
    assert.equal(await produce(127 * MIB), ErrorCode.INVALID_RECORD);
    assert.equal(await produce(4 * MIB), ErrorCode.INVALID_RECORD);
    for (let round = 0; round < 5; round++) assert.equal(await produce(4 * MIB - 100), ErrorCode.NONE);
  }
  assert.match(broker.logs(), /reached a limit.*max\.connections/);
  assert.match(broker.logs(), /reached a limit.*buffer\.memory\.max\.bytes/);
});

Deno.test(
  "A broker with 256 MiB rejects a large schema, logs the limit, and stops its idle schema thread",
  { ignore },
  async () => {
    using cgroup = cgroupOf("256M")!;
    await using broker = await startServed({ wrapper: cgroup.wrapper });
    const symbols = Array.from({ length: 10_001 }, (_, at) => `a${at}`);
    const schema = submitted({ type: "enum", name: "E", symbols });
    await Rest.at(broker.registryUrl).refuses(42201, "POST /subjects/a/versions", schema, /parts/);
    await until(() => /reached a limit.*buffer\.memory\.max\.bytes/.test(broker.logs()), "the warning");
    const hasNoThread = () => shell(`cat /proc/${broker.pid()}/task/*/comm`)?.includes("worker-") === false;
    await until(hasNoThread, "the thread to end", 40_000);
  },
);
