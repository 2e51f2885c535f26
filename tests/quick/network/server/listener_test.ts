import assert from "node:assert/strict";
import { type Acceptor, BrokerListener } from "../../../../lib/network/server/listener.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../../lib/protocol/messages/api_versions.ts";
import { RawClient } from "../../../support/clients/raw_client.ts";
import { freePort } from "../../../support/processes/ports.ts";
import { software, toyBroker } from "./toy_broker.ts";

const address = { name: "TOY", hostname: "127.0.0.1", port: 0, advertisedHost: "toy.example", advertisedPort: null };

Deno.test("A listener advertises its bound port unless another one is configured", () => {
  const bound = BrokerListener.bind(address);
  assert.deepEqual(bound.info, { name: "TOY", advertisedHost: "toy.example", advertisedPort: bound.port });
  bound.close();
  const told = BrokerListener.bind({ ...address, advertisedPort: 1234 });
  assert.equal(told.info.advertisedPort, 1234);
  told.close();
});

Deno.test("Binding a listener to a port in use throws AddrInUse", () => {
  const first = BrokerListener.bind(address);
  assert.throws(() => BrokerListener.bind({ ...address, port: first.port }), Deno.errors.AddrInUse);
  first.close();
});

Deno.test("A client that connects after a listener binds, but before it accepts, is served", async () => {
  await using broker = toyBroker();
  const listener = BrokerListener.bind(address);
  const client = await RawClient.connect(listener.port);
  await client.send(apiVersionsRequest, 0, software);
  const serving = listener.serve(broker.registry, broker.services);
  assert.equal((await client.receive(apiVersionsResponse, 0)).body.errorCode, 0);
  listener.close();
  await serving;
  client.close();
});

Deno.test("The connections of a closed listener keep working", async () => {
  await using broker = toyBroker();
  const client = await broker.connect();
  await broker.listener.close();
  assert.equal((await client.call(apiVersionsRequest, apiVersionsResponse, 0, software)).errorCode, 0);
});

Deno.test("A listener's port is free as soon as it has closed, although an accept was pending", async () => {
  await using broker = toyBroker();
  const port = freePort();
  const listener = BrokerListener.bind({ ...address, port });
  void listener.serve(broker.registry, broker.services);
  await listener.close();
  await BrokerListener.bind({ ...address, port }).close();
  await assert.rejects(RawClient.connect(port), Deno.errors.ConnectionRefused);
});

Deno.test("A client that is accepted just as the listener closes is disconnected", async () => {
  await using broker = toyBroker();
  const bound = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const accept = () => bound.accept().finally(() => void listener.close());
  const listener: BrokerListener = new BrokerListener(address, {
    addr: bound.addr,
    close: () => bound.close(),
    accept,
  });
  const client = await RawClient.connect(listener.port);
  await listener.serve(broker.registry, broker.services);
  assert.equal(broker.registry.connections.size, 0);
  await client.closedByBroker();
  client.close();
});

Deno.test("A failing accept is logged once and tried again at growing intervals", async () => {
  await using broker = toyBroker();
  const { clock } = broker;
  const attempts: number[] = [];
  let fails = true;
  const bound = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const acceptor: Acceptor = {
    addr: bound.addr,
    close: () => bound.close(),
    accept() {
      attempts.push(clock.monotonicMs());
      return fails ? Promise.reject(new Error("Too many open files (os error 24)")) : bound.accept();
    },
  };
  const listener = new BrokerListener(address, acceptor);
  const serving = listener.serve(broker.registry, broker.services);
  for (let step = 0; step < 400; step++) {
    await macrotask();
    clock.advance(10);
  }
  const pauses = attempts.slice(1).map((at, index) => at - attempts[index]);
  assert.deepEqual(pauses, [10, 20, 40, 80, 160, 320, 640, 1000, 1000]);
  fails = false;
  clock.advance(1000);
  const client = await RawClient.connect(listener.port);
  assert.equal((await client.call(apiVersionsRequest, apiVersionsResponse, 0, software)).errorCode, 0);
  assert.deepEqual(broker.logged.map(({ message }) => message), ["connections cannot be accepted"]);
  listener.close();
  await serving;
  client.close();
});

Deno.test("A listener logs nothing and keeps accepting if a client disconnects before it is accepted", async () => {
  await using broker = toyBroker();
  const bound = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  let accepts = 0;
  const accept = () => accepts++ === 0 ? Promise.reject(new Deno.errors.NotConnected()) : bound.accept();
  const listener = new BrokerListener(address, { addr: bound.addr, close: () => bound.close(), accept });
  const serving = listener.serve(broker.registry, broker.services);
  await macrotask();
  listener.close();
  await serving;
  assert.deepEqual([accepts, broker.logged], [2, []]);
});

/** Lets everything happen that needs no time. */
function macrotask(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}
