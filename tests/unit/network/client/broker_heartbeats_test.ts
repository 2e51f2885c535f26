import assert from "node:assert/strict";
import { BrokerHeartbeats } from "../../../../lib/network/client/broker_heartbeats.ts";
import { brokerHeartbeatHandler } from "../../../../lib/broker/handlers/cluster/broker_heartbeat.ts";
import type { RequestContext } from "../../../../lib/network/server/handler.ts";

interface Sent {
  readonly to: number;
  readonly version: number;
  answer(): void;
}

function heartbeatsOf(nodeId: number) {
  const sent: Sent[] = [];
  const news: number[] = [];
  const sender = { nodeId, brokerEpoch: 3, assignmentVersion: 7 };
  const links = {
    call: (to: number, ...[, , , { currentMetadataOffset }]: unknown[] & { 3: { currentMetadataOffset: number } }) =>
      new Promise((resolve) => sent.push({ to, version: currentMetadataOffset, answer: () => resolve(null) })),
  };
  const heartbeats = new BrokerHeartbeats({
    links: links as never,
    sender,
  });
  heartbeats.onHeartbeat = (version) => news.push(version);
  return { heartbeats, sent, news, sender };
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 0));

Deno.test("A broker that has not answered yet is told once more when it has, of the latest", async () => {
  const { heartbeats, sent } = heartbeatsOf(1);
  for (const version of [8, 9, 10]) heartbeats.send(2, version);
  heartbeats.send(3);
  assert.deepEqual(sent.map(({ to, version }) => [to, version]), [[2, 8], [3, 7]]);
  sent[0].answer();
  await turn();
  assert.deepEqual(sent.slice(2).map(({ to, version }) => [to, version]), [[2, 10]]);
  sent[2].answer();
  await turn();
  assert.equal(sent.length, 3);
});

Deno.test("Nobody is told that there is nobody to tell, nor the broker itself", () => {
  const { heartbeats, sent } = heartbeatsOf(1);
  heartbeats.send(-1);
  heartbeats.send(1);
  assert.equal(sent.length, 0);
});

Deno.test("BrokerHeartbeat makes a broker look, and says whether it acts on what the sender knows", async () => {
  const { heartbeats, news, sender } = heartbeatsOf(1);
  const { handle } = brokerHeartbeatHandler({ heartbeats, session: { isValid: () => true, confirm: () => true } });
  const ask = async (currentMetadataOffset: number) => {
    const request = { brokerId: 2, brokerEpoch: 1, currentMetadataOffset, wantFence: false, wantShutDown: false };
    const reply = await handle({ ...request, offlineLogDirs: [], cordonedLogDirs: null }, {} as RequestContext);
    return reply as { isCaughtUp: boolean; isFenced: boolean };
  };
  assert.deepEqual((await ask(8)).isCaughtUp, false);
  sender.assignmentVersion = 8;
  assert.deepEqual((await ask(8)).isCaughtUp, true);
  assert.deepEqual((await ask(8)).isFenced, false);
  assert.deepEqual(news, [8, 8, 8]);
});
