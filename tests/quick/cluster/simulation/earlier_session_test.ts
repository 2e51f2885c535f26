/** A broker acts only on assignments that name its current session. */

import assert from "node:assert/strict";
import { ClusterWorld } from "./cluster_world.ts";

const SESSION_MS = 10_000;

Deno.test("A restarted broker leads nothing under the assignment of its earlier session", async () => {
  const world = new ClusterWorld(1, SESSION_MS, {}, { isOneMachine: true });
  const broker = (nodeId: number) => world.processes.get(nodeId)!;
  const epochsLedBy = (nodeId: number) =>
    [0, 1].flatMap((index) => broker(nodeId).node!.storage.partitions.get("t", index)?.leaderEpoch ?? []);
  world.heartbeatLoss = 0;
  await world.prepare();
  for (const nodeId of [0, 1]) {
    world.start(nodeId);
    await world.pass(1000);
  }
  world.createTopic(broker(0), "t", 2);
  await world.pass(2000);
  const [earlierEpoch] = epochsLedBy(1);
  const earlierAssignment = broker(1).node!.assignment.latest!;

  // While the controller is paused, the volume keeps the assignment that gives a partition to broker 1.
  broker(0).gate.pause(false);
  world.kill(broker(1));
  world.start(1);
  await world.pass(1000);
  assert.ok(broker(1).node!.membership.isValid());
  assert.equal(broker(1).node!.assignment.latest?.assignmentVersion, earlierAssignment.assignmentVersion);
  assert.deepEqual(epochsLedBy(1), []);

  broker(0).gate.resume();
  await world.pass(SESSION_MS);
  assert.ok(epochsLedBy(1)[0] > earlierEpoch);
  for (const process of world.processes.values()) world.kill(process);
});
