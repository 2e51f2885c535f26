import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { Connection, ConnectionFailure, type Transport } from "../../../../lib/network/client/connection.ts";
import { connectTcp } from "../../../../lib/network/client/transport.ts";
import { heartbeatRequest, heartbeatResponse } from "../../../../lib/protocol/messages/heartbeat.ts";
import { beat, heartbeat, type ToyBroker, toyBroker } from "../server/toy_broker.ts";

function connectTo({ port, clock }: ToyBroker, logIn?: Transport["logIn"]) {
  const connection = new Connection(
    { host: "127.0.0.1", port },
    {
      clock,
      clientId: "test",
      negotiatesVersions: true,
      connect: async (address) => ({ socket: await connectTcp(address), logIn }),
    },
  );
  return {
    ask: (text: string, timeoutMs = 60_000) =>
      connection.call(heartbeatRequest, heartbeatResponse, heartbeat(text), { timeoutMs }),
    [Symbol.dispose]: () => connection.close(),
  };
}

Deno.test("A client connection re-authenticates once, after the requests in flight and before later ones", async () => {
  const arrived = Promise.withResolvers<void>();
  const gate = Promise.withResolvers<void>();
  const events: string[] = [];
  await using toy = toyBroker({
    async heartbeat(request) {
      arrived.resolve();
      await gate.promise;
      events.push(request.groupId);
      return beat(request);
    },
  });
  using client = connectTo(toy, () => {
    events.push("authentication");
    return Promise.resolve(1000);
  });
  const first = client.ask("1");
  await arrived.promise;
  toy.clock.advance(900);
  const later = [client.ask("2"), client.ask("3")];
  await nextTurn();
  gate.resolve();
  assert.deepEqual(await Promise.all([first, ...later]), [1, 2, 3].map(beat));
  assert.deepEqual(events, ["authentication", "1", "authentication", "2", "3"]);
});

Deno.test("The timeout of one request fails all requests of its connection", async () => {
  await using toy = toyBroker({ heartbeat: (request) => request.groupId ? beat(request) : new Promise(() => {}) });
  using client = connectTo(toy);
  await client.ask("1");
  const calls = [client.ask("", 100), client.ask("")];
  await nextTurn();
  toy.clock.advance(100);
  await Promise.all([...calls, client.ask("2")].map((call) => assert.rejects(call, /no response within 100 ms/)));
});

Deno.test("A client connection reports a failed authentication as a non-retriable error", async () => {
  await using toy = toyBroker();
  using client = connectTo(toy, () => Promise.reject(new Error("wrong password")));
  const error = await client.ask("1").catch((error) => error);
  assert.match(error.message, /cannot authenticate to .*: wrong password/);
  assert.ok(!(error instanceof ConnectionFailure));
});
