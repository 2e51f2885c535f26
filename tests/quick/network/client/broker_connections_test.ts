import assert from "node:assert/strict";
import { BrokerConnections } from "../../../../lib/network/client/broker_connections.ts";
import { heartbeatRequest, heartbeatResponse } from "../../../../lib/protocol/messages/heartbeat.ts";
import { freePort } from "../../../support/processes/ports.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { beat, heartbeat, toyBroker, type Toys } from "../server/toy_broker.ts";

function connectionsTo(port: () => number | null, clock = new SimulatedClock()) {
  const connections = new BrokerConnections({
    clock,
    clientId: "kaas-1",
    addressOf: () => port() === null ? null : { host: "127.0.0.1", port: port()! },
  });
  const ask = async (text: string) =>
    (await connections.call(2, heartbeatRequest, heartbeatResponse, 4, heartbeat(text)))?.throttleTimeMs ?? null;
  return { connections, ask, clock };
}

Deno.test("Requests to another broker go over one connection, and each gets its own reply", async () => {
  await using toy = toyBroker();
  const { connections, ask } = connectionsTo(() => toy.port);
  assert.deepEqual(await Promise.all(["1", "2", "3"].map(ask)), [1, 2, 3]);
  assert.equal(await ask("4"), 4);
  assert.equal(toy.services.counters.connectionsAccepted, 1);
  assert.equal(toy.handled[0].clientId, "kaas-1");
  connections.close();
});

Deno.test("BrokerConnections reconnects after the other broker has closed the connection", async () => {
  await using toy = toyBroker();
  const { connections, ask } = connectionsTo(() => toy.port);
  assert.equal(await ask("1"), 1);
  toy.latest().close("the test wants it");
  let answer = await ask("2");
  if (answer === null) answer = await ask("2");
  assert.equal(answer, 2);
  connections.close();
});

Deno.test("BrokerConnections returns null for a broker that is unknown or not listening", async () => {
  const { connections, ask } = connectionsTo(() => null);
  assert.equal(await ask("1"), null);
  connections.close();
  const port = freePort();
  const nobody = connectionsTo(() => port);
  assert.equal(await nobody.ask("1"), null);
  nobody.connections.close();
});

Deno.test("BrokerConnections returns null on a timeout, and uses a new connection for the next request", async () => {
  const silent: Toys = { heartbeat: (request) => request.groupId === "never" ? new Promise(() => {}) : beat(request) };
  await using toy = toyBroker(silent);
  const { connections, ask, clock } = connectionsTo(() => toy.port);
  const waiting = ask("never");
  while (toy.handled.length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
  clock.advance(5_000);
  assert.equal(await waiting, null);
  assert.equal(await ask("6"), 6);
  assert.equal(toy.services.counters.connectionsAccepted, 2);
  connections.close();
});

Deno.test("BrokerConnections returns null for pending and later requests once it is closed", async () => {
  await using toy = toyBroker({ heartbeat: () => new Promise(() => {}) });
  const { connections, ask } = connectionsTo(() => toy.port);
  const waiting = ask("never");
  while (toy.handled.length === 0) await new Promise((resolve) => setTimeout(resolve, 1));
  connections.close();
  assert.equal(await waiting, null);
  assert.equal(await ask("1"), null);
});

Deno.test("BrokerConnections moves requests that wait for a hung connect to a new connection", async () => {
  await using toy = toyBroker();
  const { connections, ask, clock } = connectionsTo(() => toy.port);
  const { connect } = Deno;
  Deno.connect = () => new Promise<never>(() => {});
  const first = ask("1");
  Deno.connect = connect;
  clock.advance(3000);
  const second = ask("2");
  clock.advance(2000);
  assert.deepEqual([await first, await second], [null, 2]);
  connections.close();
});
