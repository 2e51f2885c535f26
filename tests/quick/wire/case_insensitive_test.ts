/** A broker on a developer's machine, whose file system may ignore case. */

import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { intercept } from "../../support/volumes/intercept.ts";

/** Returns the path that a file system which ignores case would open. */
function asStored(path: string): string {
  if (path === "" || existsSync(path)) return path;
  const slash = path.lastIndexOf("/");
  const folder = asStored(path.slice(0, slash));
  const name = path.slice(slash + 1);
  try {
    return `${folder}/${readdirSync(folder).find((one) => one.toLowerCase() === name.toLowerCase()) ?? name}`;
  } catch {
    return `${folder}/${name}`;
  }
}

const caselessDisk = intercept(
  realDisk,
  ({ args, proceed }) => proceed(args.map((one) => String(one)[0] === "/" ? asStored(String(one)) : one)),
);

Deno.test("On a case-insensitive volume, a topic name that differs only in case is neither created nor served", async () => {
  await using wire = await WireBroker.start({}, { disk: caselessDisk });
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
  "On a case-sensitive volume, topics may differ only in case",
  { ignore: Deno.build.os !== "linux" },
  async () => {
    await using wire = await WireBroker.start();
    for (const name of ["orders", "Orders", "__CLUSTER", "meta.properties"]) await wire.createTopic(name);
    await wire.restart();
    for (const name of ["orders", "Orders"]) assert.equal(await wire.append(name, { records: [{ value: name }] }), 0);
  },
);
