/** A broker on a machine with two address families. */

import assert from "node:assert/strict";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { listenOn } from "../../../lib/network/server/listener_sockets.ts";
import { WireBroker, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { isAvailable } from "../../support/processes/programs.ts";

function hasIpv6(): boolean {
  try {
    Deno.listen({ hostname: "::1", port: 0 }).close();
    return true;
  } catch {
    return false;
  }
}

const ignore = !isAvailable("IPv6 on the loopback interface", hasIpv6());

Deno.test("Listeners on localhost and on an empty host accept both IPv4 and IPv6", { ignore }, async () => {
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
