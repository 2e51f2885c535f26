/** Whole brokers that meet another data format. `format_upgrade_test.ts` covers the raising of the format. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { refuseOlderReleases } from "../../../../lib/cluster/controller/format_upgrade.ts";
import { parseLease } from "../../../../lib/cluster/lease/lease.ts";
import { LeaseWatch } from "../../../../lib/cluster/lease/lease_watch.ts";
import { brokerName } from "../../../../lib/cluster/membership/broker_record.ts";
import { brokersFolder, Membership } from "../../../../lib/cluster/membership/membership.ts";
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

function joinAsOld(world: ClusterWorld, versions: { formatVersion?: number; version?: string }) {
  return Membership.join({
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
    newIncarnation: () => "old",
    ...versions,
  });
}

Deno.test("The controller treats a broker with an older data format as dead, despite a valid session", async () => {
  const world = await startedWorld([0]);
  const joining = joinAsOld(world, { formatVersion: 1 });
  const [old] = await Promise.all([joining, world.pass(SESSION_MS)]);
  await world.pass(10 * SESSION_MS);
  assert.ok(old.isValid());
  const { brokers } = world.processes.get(0)!.node!.assignment.latest!;
  assert.deepEqual(brokers.filter(({ health }) => health !== "dead").map(({ id }) => id), [brokerName(0)]);
});

Deno.test("A broker refuses to join an older release that has the same format, until that has left", async () => {
  const world = await startedWorld([]);
  const [old] = await Promise.all([joinAsOld(world, { version: "0.8.12" }), world.pass(SESSION_MS)]);
  const volume = { disk: world.disk, clock: world.clock, dataFolder: "/data", durationMs: SESSION_MS };
  const attempt = async () => {
    const brokers = new LeaseWatch({ ...volume, folder: brokersFolder("/data"), parse: parseLease });
    const refusal = refuseOlderReleases(volume, brokers).then(() => "joined", String);
    await world.pass(2 * SESSION_MS);
    return await refusal;
  };
  assert.match(await attempt(), /on old runs an earlier version of kaas/);
  await Promise.all([old.leave(), world.pass(SESSION_MS)]);
  await Promise.all([joinAsOld(world, { version: "0.10.0" }), world.pass(SESSION_MS)]);
  assert.equal(await attempt(), "joined");
});
