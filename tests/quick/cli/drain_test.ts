/**
 * `kaas admin drain` and `rebalance` on a folder whose brokers and controller are the test's: they move what the test
 * says, when it says so.
 */

import assert from "node:assert/strict";
import { readDrainRequests } from "../../../lib/cluster/controller/drain_requests.ts";
import type { Assignment, PartitionAssignment } from "../../../lib/cluster/membership/assignment.ts";
import { brokerName } from "../../../lib/cluster/membership/broker_record.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { replaceJson } from "../../support/volumes/json_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const DRAINED = 1;
const OTHER = 0;
/** Long enough for a busy machine to renew the session of the broker in time. */
const SESSION_MS = 6000;
const RENEWAL_MS = 50;

/** A volume with two brokers of which one leads all of `orders` and a shard of groups. */
class World {
  readonly #temporary = temporaryFolder();
  readonly folder = this.#temporary.path;
  #renewals = 0;
  #version = 0;
  #entries: PartitionAssignment[];
  #renewing: Promise<void> | null = null;
  #stopped = false;

  private constructor(partitionCount: number) {
    this.#entries = Array.from({ length: partitionCount }, (_, partition) => entry("orders", partition));
  }

  static async make(partitionCount: number, { aliveIds = [OTHER, DRAINED] } = {}): Promise<World> {
    const world = new World(partitionCount);
    await Deno.mkdir(`${world.folder}/__cluster/brokers`, { recursive: true });
    for (const nodeId of [OTHER, DRAINED]) await world.#renew(nodeId);
    await world.assign((entry) => entry);
    world.#renewing = world.#keepAlive(aliveIds);
    return world;
  }

  /** Writes the assignment that follows the present one. */
  async assign(change: (entry: PartitionAssignment) => PartitionAssignment): Promise<void> {
    this.#entries = this.#entries.map(change);
    const assignment: Assignment = {
      controllerEpoch: 1,
      assignmentVersion: ++this.#version,
      generatedAt: "",
      controller: brokerName(OTHER),
      brokers: [{ id: brokerName(DRAINED), health: "alive", lastSeen: "", brokerEpoch: 1 }],
      topics: [{ name: "orders", topicId: "id", revision: 0 }],
      partitions: this.#entries,
      coordinators: [],
    };
    await replaceJson(realDisk, `${this.folder}/__cluster/assignment.json`, assignment);
  }

  /** Does as a controller does: has the broker close a partition, then gives it to the other one. */
  async move(partition: number): Promise<void> {
    await this.assign((one) => one.partition === partition ? { ...one, moveTo: brokerName(OTHER) } : one);
    await this.assign((one) => one.partition === partition ? entry("orders", partition, OTHER) : one);
  }

  async ordered(): Promise<void> {
    await until(async () => (await readDrainRequests(realDisk, this.folder)).has(DRAINED), "the order");
  }

  drain(...args: string[]) {
    return run(["admin", "drain", String(DRAINED), "--data", this.folder, ...args]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopped = true;
    await this.#renewing;
    this.#temporary.remove();
  }

  async #keepAlive(nodeIds: readonly number[]): Promise<void> {
    while (!this.#stopped) {
      this.#renewals++;
      for (const nodeId of nodeIds) await this.#renew(nodeId);
      await new Promise((resolve) => setTimeout(resolve, RENEWAL_MS));
    }
  }

  #renew(nodeId: number): Promise<void> {
    return replaceJson(realDisk, `${this.folder}/__cluster/brokers/${nodeId}.json`, {
      holder: brokerName(nodeId),
      incarnation: "i",
      epoch: 1,
      durationMs: SESSION_MS,
      renewals: this.#renewals,
      released: false,
      process: { host: "h", bootMs: 0, address: "h:1" },
      nodeId,
      rack: null,
      listeners: [],
      draining: false,
      assignmentVersion: 1,
      given: [],
      leaderChoices: [],
      changes: { count: 0, latest: [] },
    });
  }
}

function entry(topic: string, partition: number, nodeId = DRAINED): PartitionAssignment {
  return { topic, partition, broker: brokerName(nodeId), epoch: 1, role: "leader" };
}

Deno.test("drain --json prints progress events, and exits with 0 when all partitions have moved", async () => {
  await using world = await World.make(3);
  const draining = world.drain("--json");
  await world.ordered();
  for (let partition = 0; partition < 3; partition++) await world.move(partition);
  const { code, out, err } = await draining;
  assert.deepEqual([code, err], [0, ""]);
  const events = out.trim().split("\n").map((line) => JSON.parse(line));
  assert.deepEqual(events.pop(), { nodeId: 1, drained: true, moved: 3, remaining: [] });
  assert.ok(events.length > 0);
  for (const { nodeId, moved, left } of events) assert.deepEqual([nodeId, moved + left], [1, 3]);
  assert.equal((await world.drain("--status", "--json")).out, '{"nodeId":1,"draining":true,"left":[],"moving":[]}\n');
});

Deno.test("drain exits with 1 and names a partition that is still open after all --retries", async () => {
  await using world = await World.make(2);
  const draining = world.drain("--partition-timeout", "3", "--retries", "1", "--timeout", "600");
  await world.ordered();
  assert.equal((await readDrainRequests(realDisk, world.folder)).get(DRAINED)?.partitionTimeoutMs, 3000);
  await world.assign((one) => one.partition === 1 ? { ...one, moveTo: brokerName(OTHER) } : one);
  const status = await world.drain("--status");
  assert.equal(
    status.out,
    "broker 1 is draining and leads 2 partitions and 0 coordinators; moving: orders/1\n",
  );
  await world.move(0);
  const { code, out, err } = await draining;
  assert.deepEqual([code, out], [1, ""]);
  assert.match(
    err,
    /broker 1 still leads 1 partition and 0 coordinators:\n {2}orders\/1: broker 1 was asked to close/,
  );
  assert.match(err, /was asked to close it ([6-9]|\d\d+) seconds ago and still has it open\nthe drain stays in effect/);
  assert.ok((await readDrainRequests(realDisk, world.folder)).has(DRAINED));
});

Deno.test("drain lists the unmoved partitions after --timeout, and stays in effect until --cancel", async () => {
  await using world = await World.make(2);
  const { code, out, err } = await world.drain("--timeout", "0", "--json");
  assert.equal(code, 1);
  const why = "its move has not started";
  assert.deepEqual(JSON.parse(out), {
    nodeId: 1,
    drained: false,
    moved: 0,
    remaining: [{ partition: "orders/0", why }, { partition: "orders/1", why }],
  });
  assert.match(err, /orders\/0: its move has not started/);
  const cancelled = await world.drain("--cancel", "--json");
  assert.deepEqual(JSON.parse(cancelled.out), { nodeId: 1, draining: false, wasOrdered: true });
  assert.ok(!(await readDrainRequests(realDisk, world.folder)).has(DRAINED));
});

Deno.test("drain ends at once, and says so, when it is cancelled while it runs", async () => {
  await using world = await World.make(2);
  const draining = world.drain("--timeout", "1h");
  await world.ordered();
  await world.drain("--cancel");
  const { code, err } = await draining;
  assert.match(err, /^[^\n]*the drain was cancelled while it ran, and broker 1 leads 2 partitions[^\n]*\n$/);
  assert.equal(code, 1);
});

Deno.test("drain shows a progress bar on a terminal, and erases it at the end", async () => {
  await using world = await World.make(4);
  let drawn = "";
  const terminal = {
    out: () => {},
    err: (text: string) => void (drawn += text),
    outIsTerminal: true,
    errIsTerminal: true,
  };
  const draining = run(["admin", "drain", "1", "--data", world.folder], { terminal });
  await world.ordered();
  await world.move(0);
  await world.assign((one) => one.partition === 1 ? { ...one, moveTo: brokerName(OTHER) } : one);
  // What takes its time is named, too.
  await until(() => /█{7}░{23} {2}25 % {2}1 of 4 moved, now orders\/1$/.test(drawn), "the bar");
  for (let partition = 1; partition < 4; partition++) await world.move(partition);
  assert.equal((await draining).code, 0);
  assert.ok(drawn.endsWith("\r\x1b[2K"), "it is wiped away");
});

Deno.test("drain exits with 1 if no other live broker can take over", async () => {
  await using world = await World.make(1, { aliveIds: [DRAINED] });
  const { code, err } = await world.drain();
  assert.equal(code, 1);
  assert.match(err, /no other live broker can take over/);
  assert.equal((await readDrainRequests(realDisk, world.folder)).size, 0, "nothing was ordered");
});

Deno.test("kaas admin rebalance does not report success until a partition has moved to a new broker", async () => {
  await using world = await World.make(2);
  const rebalance = () => run(["admin", "rebalance", "--data", world.folder, "--timeout", "1"]);
  assert.match((await rebalance()).err, /1 partition still moving/);
  await world.move(0);
  assert.equal((await rebalance()).code, 0);
});
