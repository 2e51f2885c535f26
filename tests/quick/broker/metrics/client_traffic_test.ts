import assert from "node:assert/strict";
import { userPrincipal } from "../../../../lib/base/principal.ts";
import { ClientTraffic, MAX_CLIENTS } from "../../../../lib/broker/metrics/client_traffic.ts";
import { ConnectionWaits } from "../../../../lib/network/server/connection_waits.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

function connectionOf(clientId) {
  const connectionState = { softwareName: null, softwareVersion: null, waits: new ConnectionWaits() };
  return { principal: userPrincipal("alice"), clientId, clientHost: "10.0.0.1", connectionState };
}

Deno.test("A client that invents an ID for each request fills no memory, and hides no flooder", () => {
  const traffic = new ClientTraffic(new SimulatedClock());
  const inventor = connectionOf("");
  const flooder = connectionOf("flooder");
  let invented = 0;
  const invent = () => traffic.answered({ ...inventor, clientId: `${invented++}`.padEnd(1000) }, 100, 100, 0);
  while (invented < 2 * MAX_CLIENTS) invent();
  for (let round = 0; round < 2; round++) {
    for (let count = 0; count < MAX_CLIENTS; count++) {
      invent();
      traffic.answered(flooder, 1000, 10, 0);
    }
    assert.ok(traffic.list(null).length <= MAX_CLIENTS + 1);
    traffic.measure(2);
  }
  const all = traffic.list(null);
  assert.ok(all.find(({ clientId }) => clientId === "flooder").bytesInPerSecond > 1e6);
  assert.ok(all.every(({ clientId }) => clientId.length <= 128));
});

Deno.test("An idle client's rate falls to 0, and it is listed until a minute after it has gone", () => {
  const clock = new SimulatedClock();
  const traffic = new ClientTraffic(clock);
  const pass = (seconds) => {
    for (; seconds > 0; seconds -= 2) {
      clock.advance(2000);
      traffic.measure(2);
    }
    return traffic.list(null).map((one) => [one.bytesInPerSecond, one.throttleMs, one.connections, one.topics]);
  };
  const context = connectionOf("a");
  traffic.used(context, "t", 4000, 0);
  traffic.answered(context, 4000, 0, 300);
  assert.deepEqual(pass(2), [[1000, 300, 1, ["t"]]]);
  assert.deepEqual(pass(10), [[0, 0, 1, ["t"]]]);
  assert.deepEqual(pass(600), [[0, 0, 1, []]]);
  context.connectionState.waits.close();
  assert.deepEqual(pass(50), [[0, 0, 0, []]]);
  assert.deepEqual(pass(20), []);
});
