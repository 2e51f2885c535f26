/** Whole brokers that meet another data format. `format_upgrade_test.ts` covers the raising of the format. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { brokerName } from "../../../../lib/cluster/membership/broker_record.ts";
import { Membership } from "../../../../lib/cluster/membership/membership.ts";
import { createMarker } from "../../../../lib/volume/disk/marker_file.ts";
import { announcementPath, FORMAT_VERSION } from "../../../../lib/volume/state/format_version.ts";
import { ClusterWorld } from "./cluster_world.ts";

const SESSION_MS = 4000;

async function startedWorld(nodeIds: readonly number[]): Promise<ClusterWorld> {
  const world = new ClusterWorld(1, SESSION_MS, {});
  await world.prepare();
  for (const nodeId of nodeIds) {
    world.start(nodeId);
    await world.pass(SESSION_MS);
  }
  return world;
}

Deno.test("A broker that resumes after an upgrade to an unknown data format does not become controller", async () => {
  const world = await startedWorld([0, 1]);
  const { gate, node } = world.processes.get(1)!;
  gate.pause();
  await world.pass(2 * SESSION_MS);
  await Promise.all([world.processes.get(0)!.node!.stop(), world.pass(SESSION_MS)]);
  await createMarker(world.disk, announcementPath("/data", FORMAT_VERSION + 1));
  const assignment = () => world.disk.readFile("/data/__cluster/assignment.json");
  const before = await assignment();
  // Until the broker has exited, nothing but its own checks keeps it from campaigning.
  world.kill = () => {};
  gate.resume();
  await world.pass(2 * SESSION_MS);
  assert.match(await node!.membership.superseded, /unknown data format/);
  assert.deepEqual(await assignment(), before);
});

Deno.test("The controller treats a broker with an older data format as dead, despite a valid session", async () => {
  const world = await startedWorld([0]);
  const joining = Membership.join({
    disk: world.disk,
    clock: world.clock,
    logger: silentLogger,
    dataFolder: "/data",
    dataFolders: ["/data"],
    machine: { host: "old", bootMs: 0 },
    locks: { lockForLife: () => Promise.resolve("held"), isLockFree: () => Promise.resolve(false) },
    nodeId: 1,
    rack: null,
    listeners: [{ name: "PLAINTEXT", host: "old", port: 9092 }],
    durationMs: SESSION_MS,
    formatVersion: 1,
    newIncarnation: () => "old",
  });
  const [old] = await Promise.all([joining, world.pass(SESSION_MS)]);
  await world.pass(10 * SESSION_MS);
  assert.ok(old.isValid());
  const { brokers } = world.processes.get(0)!.node!.assignment.latest!;
  assert.deepEqual(brokers.filter(({ health }) => health !== "dead").map(({ id }) => id), [brokerName(0)]);
});
