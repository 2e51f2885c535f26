/** A broker on a developer's machine, whose file system may ignore case or a final dot, and reserve some names. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { assertRefused } from "../../support/backup/support.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { needsLinux } from "../../support/processes/programs.ts";
import { intercept } from "../../support/volumes/intercept.ts";

/** Returns the path that Windows would open. */
function asStored(path: string): string {
  if (path === "") return path;
  const slash = path.lastIndexOf("/");
  const folder = asStored(path.slice(0, slash));
  const name = path.slice(slash + 1).replace(/\.+$/, "");
  if (/^(con|aux|com1)(\.|$)/i.test(name)) throw new DiskError("closed", "look up", path);
  try {
    return `${folder}/${readdirSync(folder).find((one) => one.toLowerCase() === name.toLowerCase()) ?? name}`;
  } catch {
    return `${folder}/${name}`;
  }
}

const windowsDisk = Deno.build.os === "windows" ? realDisk : intercept(
  realDisk,
  async ({ args, proceed }) => await proceed(args.map((one) => String(one)[0] === "/" ? asStored(String(one)) : one)),
);

Deno.test("A topic name that the volume cannot hold gets INVALID_TOPIC_EXCEPTION, and is no other topic", async () => {
  await using wire = await WireBroker.start({}, { disk: windowsDisk });
  await wire.createTopic("orders");
  await wire.append("orders", { records: [{ value: "a" }] });
  const client = new LooseClient(wire.client);
  for (const name of ["orders.", "prices.", "...", "con", "AUX.events", "com1"]) {
    const created = await client.call(
      "CreateTopics",
      { topics: [{ name, numPartitions: 1, replicationFactor: 1 }] },
      7,
    );
    const described = await client.call("Metadata", { topics: [{ name }], allowAutoTopicCreation: true }, 9);
    const errorCodes = [created, described].map(({ topics }) => topics[0].errorCode);
    assert.deepEqual(errorCodes, Array(2).fill(ErrorCode.INVALID_TOPIC_EXCEPTION), name);
    assert.equal((await wire.produce(name, batchOf(["b"]))).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, name);
    await assertRefused(/cannot hold/, `topics clone orders ${name}`, wire);
  }
  for (const name of ["console", "con-1", "a.con", "n".repeat(120)]) await wire.createTopic(name);
  await wire.restart();
  assert.equal((await wire.fetch("orders", 0)).highWatermark, 1);
  assert.equal((await new LooseClient(wire.client).call("Metadata", { topics: null }, 9)).topics.length, 6);
});

Deno.test("On a case-insensitive volume, a topic name that differs only in case is neither created nor served", async () => {
  await using wire = await WireBroker.start({}, { disk: windowsDisk });
  await wire.createTopic("orders");
  await wire.append("orders", { records: [{ value: "a" }] });
  for (const name of ["Orders", "__CLUSTER", ".Deleted"]) await assert.rejects(wire.createTopic(name), /ignores case/);
  assert.equal((await wire.fetch("Orders", 0)).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.equal((await wire.fetch("orders", 0)).highWatermark, 1);
  await wire.deleteTopic("orders");
  await wire.createTopic("Orders");
  assert.equal(await wire.append("Orders", { records: [{ value: "b" }] }), 0);
});

Deno.test(
  "On a case-sensitive volume, topics may differ only in case or a final dot",
  { ignore: needsLinux("a case-sensitive volume") },
  async () => {
    await using wire = await WireBroker.start();
    for (const name of ["orders", "Orders", "__CLUSTER", "meta.properties", "orders.", "con"]) {
      await wire.createTopic(name);
    }
    await wire.restart();
    for (const name of ["orders", "Orders"]) assert.equal(await wire.append(name, { records: [{ value: name }] }), 0);
  },
);
