import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { closeIfVolumeHangs, routing } from "../../../../lib/broker/handlers/shared/routing.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { CloseConnection } from "../../../../lib/network/server/handler.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

function brokerOf(hasSession: boolean, nodeIds: number[]) {
  return {
    nodeId: 0,
    clock: new SimulatedClock(),
    config: BrokerConfig.of(),
    session: { confirm: () => hasSession },
    cluster: { nodeIds: () => nodeIds },
  };
}

const cases = [
  { who: "A broker without a session disconnects a client", hasSession: false, nodeIds: [0, 1], closes: true },
  { who: "A broker with a session keeps a client", hasSession: true, nodeIds: [0, 1], closes: false },
  { who: "A sole broker without a session keeps a client", hasSession: false, nodeIds: [0], closes: false },
];

for (const { who, hasSession, nodeIds, closes } of cases) {
  Deno.test(`${who} at its second Metadata or FindCoordinator request`, () => {
    const { handle } = routing(brokerOf(hasSession, nodeIds) as never, { handle: () => "answer" } as never);
    const context = { connectionState: {} } as never;
    assert.equal(handle({}, context), "answer");
    if (closes) assert.throws(() => handle({}, context), CloseConnection);
    else assert.equal(handle({}, context), "answer");
  });

  Deno.test(`${who} when its volume hangs`, async () => {
    const broker = brokerOf(hasSession, nodeIds);
    const disk = { hang: null as string | null };
    let isClosed = false;
    const closing = closeIfVolumeHangs(broker as never, disk as never, { finish: () => isClosed = true } as never);
    await nextTurn();
    assert.equal(isClosed, false);
    disk.hang = "sync";
    broker.clock.advance(1000);
    await closing;
    assert.equal(isClosed, closes);
  });
}
