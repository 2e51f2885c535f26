/** A broker on a developer's machine: two address families, and a file system that ignores case. */

import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { BrokerConfig } from "../../lib/config/broker_config.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { ErrorCode } from "../../lib/base/errors.ts";
import { listenOn } from "../../lib/network/server/listener_sockets.ts";
import { WireBroker, WireClient } from "../support/brokers/wire_broker.ts";
import { RawClient } from "../support/clients/raw_client.ts";

function lacksIpv6(): boolean {
  try {
    Deno.listen({ hostname: "::1", port: 0 }).close();
    return false;
  } catch {
    console.error("tests: IGNORED: listening in both address families needs IPv6");
    return true;
  }
}

Deno.test("The default host and the empty one serve both address families", { ignore: lacksIpv6() }, async () => {
  const usual = BrokerConfig.of().get("listeners")[0].replace("9092", "0");
  await using wire = await WireBroker.start({ listeners: [usual, "ALL://:0"] });
  for (const [at, { port }] of wire.broker.listeners.entries()) {
    for (const hostname of ["127.0.0.1", "::1"]) {
      using client = await RawClient.connect(port, { hostname });
      await new WireClient(client).createTopic(`t-${at}-${hostname.length}`);
    }
  }
  using other = Deno.listen({ hostname: "::1", port: 0 });
  assert.throws(() => listenOn("localhost", other.addr.port), Deno.errors.AddrInUse);
});

/** Returns the path that a file system which ignores case would open. */
function asStored(path: string): string {
  if (path === "" || existsSync(path)) return path;
  const slash = path.lastIndexOf("/");
  const [folder, name] = [asStored(path.slice(0, slash)), path.slice(slash + 1)];
  try {
    return `${folder}/${readdirSync(folder).find((one) => one.toLowerCase() === name.toLowerCase()) ?? name}`;
  } catch {
    return `${folder}/${name}`;
  }
}

const caselessDisk = new Proxy(realDisk, {
  get(disk, key) {
    const member = Reflect.get(disk, key);
    if (typeof member !== "function") return member;
    return (...args: unknown[]) =>
      member.apply(disk, args.map((one) => String(one)[0] === "/" ? asStored(String(one)) : one));
  },
});

Deno.test("Where the volume ignores case, a topic is never served from the folder of another", async () => {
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

Deno.test("Elsewhere, such topics exist side by side", { ignore: Deno.build.os !== "linux" }, async () => {
  await using wire = await WireBroker.start();
  for (const name of ["orders", "Orders", "__CLUSTER", "meta.properties"]) await wire.createTopic(name);
  await wire.restart();
  for (const name of ["orders", "Orders"]) assert.equal(await wire.append(name, { records: [{ value: name }] }), 0);
});
