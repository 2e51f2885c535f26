import assert from "node:assert/strict";
import { runAsClient } from "../../../../lib/base/client.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { MemoryPool } from "../../../../lib/base/memory_budget.ts";
import type { ProducerIdentity, TransactionProtocol } from "../../../../lib/coordinator/transactions/transaction.ts";
import {
  TransactionCoordinator,
  type TransactionSettings,
} from "../../../../lib/coordinator/transactions/transaction_coordinator.ts";
import type { EndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { soleOwner } from "../../../support/volumes/no_session.ts";

const TIMEOUT_MS = 60_000;
const one = [{ topic: "t", partition: 0 }];

/** A coordinator whose marker writes are recorded, and can be made to fail. */
class World {
  memory: MemoryPool | undefined;
  readonly clock = new SimulatedClock();
  settings: TransactionSettings = {
    maxTimeoutMs: 900_000,
    timeoutIntervalMs: 10_000,
    idExpirationMs: 1_000_000,
    idExpiryIntervalMs: 100_000,
  };
  readonly markers: string[] = [];
  readonly problems: string[] = [];
  /** The marker that was asked for last. */
  lastMarker: EndTransactionMarker | null = null;
  outOfReach = false;
  hangs = false;
  hasSession = true;
  noProducerIds = false;
  nextProducerId = 1000;
  epoch = 1;
  coordinator!: TransactionCoordinator;

  private constructor(public disk: SimulatedDisk) {}

  static async start(): Promise<World> {
    const disk = new SimulatedDisk({ random: new SeededRandom(1) });
    await disk.makeFolder("data");
    await disk.syncFolder("");
    const world = new World(disk);
    await world.open();
    return world;
  }

  async open(): Promise<void> {
    this.coordinator = this.begin();
    await this.coordinator.loaded;
    await this.disk.settle();
  }

  begin(): TransactionCoordinator {
    const { disk } = this;
    // A stopped machine writes no markers.
    const unlessStopped = <T>(codes: T) =>
      disk.crashed || this.hangs ? new Promise<T>(() => {}) : Promise.resolve(codes);
    return new TransactionCoordinator({
      journal: {
        ...soleOwner,
        disk: this.disk,
        folder: "data/transactions",
        epoch: this.epoch++,
        mayAcknowledge: () => this.hasSession,
      },
      clock: this.clock,
      memory: this.memory,
      environment: {
        newProducerId: () => Promise.resolve(this.noProducerIds ? null : this.nextProducerId++),
        topicIdOf: () => undefined,
        isSealed: () => false,
        writeMarkers: (participants, marker) => {
          this.lastMarker = marker;
          for (const { topic, partition } of participants) {
            this.#note(disk, `${marker.result} ${topic}/${partition} by ${marker.producerEpoch}`);
          }
          const code = this.outOfReach ? ErrorCode.KAFKA_STORAGE_ERROR : ErrorCode.NONE;
          return unlessStopped(participants.map(() => code));
        },
      },
      settings: () => this.settings,
      onProblem: (problem) => this.problems.push(problem),
    });
  }

  #note(disk: SimulatedDisk, what: string): void {
    if (!this.outOfReach && !disk.crashed) this.markers.push(what);
  }

  async crash(): Promise<void> {
    this.disk.crash();
    await this.disk.settle();
    this.disk = this.disk.restart();
    await this.open();
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(Math.min(50, ms - passed));
      await this.disk.settle();
    }
  }

  async init(expected: ProducerIdentity | null = null, timeoutMs = TIMEOUT_MS, id = "x") {
    return await this.coordinator.init(id, { expected, timeoutMs });
  }

  /** A producer with an open transaction. */
  async ongoing(timeoutMs = TIMEOUT_MS): Promise<ProducerIdentity> {
    const { producerId, producerEpoch, errorCode } = await this.init(null, timeoutMs);
    assert.equal(errorCode, ErrorCode.NONE);
    assert.equal(
      await this.coordinator.add("x", { producerId, producerEpoch }, one),
      ErrorCode.NONE,
    );
    return { producerId, producerEpoch };
  }

  async end(producer: ProducerIdentity, commits: boolean, protocol: TransactionProtocol = 1) {
    return await this.coordinator.end("x", { ...producer, commits, protocol });
  }

  get state(): string | undefined {
    return this.coordinator.describe("x")?.state;
  }
}

Deno.test("EndTxn writes the transaction's markers before it responds", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  const ended = await world.end(producer, true);
  assert.deepEqual(ended, { errorCode: ErrorCode.NONE, ...producer });
  assert.deepEqual(world.markers, ["commit t/0 by 0"]);
  assert.equal(world.state, "CompleteCommit");
  assert.equal(world.lastMarker?.coordinatorEpoch, 1);
});

Deno.test("A new transaction may begin as soon as the last one has ended", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  for (let i = 0; i < 3; i++) {
    assert.equal((await world.end(producer, i % 2 === 0)).errorCode, ErrorCode.NONE);
    assert.equal(await world.coordinator.add("x", producer, one), ErrorCode.NONE);
  }
});

Deno.test("An Ongoing transaction survives a crash, and InitProducerId then gets CONCURRENT_TRANSACTIONS", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  await world.crash();
  assert.equal(world.state, "Ongoing");
  assert.equal(world.coordinator.verify("x", producer, one), ErrorCode.NONE);
  const asked = world.init();
  let answered = false;
  void asked.then(() => answered = true);
  await null;
  assert.equal(answered, false);
  assert.equal((await asked).errorCode, ErrorCode.CONCURRENT_TRANSACTIONS);
});

Deno.test("Verification returns CONCURRENT_TRANSACTIONS until AddPartitionsToTxn is durable", async () => {
  const world = await World.start();
  const { producerId, producerEpoch } = await world.init();
  const producer = { producerId, producerEpoch };
  const joining = world.coordinator.add("x", producer, one);
  assert.equal(world.coordinator.verify("x", producer, one), ErrorCode.CONCURRENT_TRANSACTIONS);
  assert.equal(await joining, ErrorCode.NONE);
  assert.equal(world.coordinator.verify("x", producer, one), ErrorCode.NONE);
  assert.equal(world.coordinator.add("x", producer, one), ErrorCode.NONE, "what has joined is answered at once");
});

Deno.test("A transaction in PrepareCommit or PrepareAbort is completed after a crash", async () => {
  for (const commits of [true, false]) {
    const world = await World.start();
    const producer = await world.ongoing();
    world.outOfReach = true;
    const ending = world.end(producer, commits);
    await world.pass(1_100);
    assert.equal((await ending).errorCode, ErrorCode.NONE, "that it ends so is certain");
    assert.equal(world.state, commits ? "PrepareCommit" : "PrepareAbort");
    const again = await world.end(producer, commits);
    assert.equal(again.errorCode, ErrorCode.CONCURRENT_TRANSACTIONS);
    await world.crash();
    world.outOfReach = false;
    await world.pass(5_000);
    assert.equal(world.state, commits ? "CompleteCommit" : "CompleteAbort");
    assert.ok(world.markers.length > 0);
    assert.deepEqual(new Set(world.markers), new Set([`${commits ? "commit" : "abort"} t/0 by 0`]));
    assert.equal((await world.end(producer, commits)).errorCode, ErrorCode.NONE);
    assert.equal((await world.end(producer, !commits)).errorCode, ErrorCode.INVALID_TXN_STATE);
    await world.crash();
    assert.equal((await world.end(producer, commits)).errorCode, ErrorCode.NONE);
  }
});

Deno.test("A failed transaction marker is retried until it is written, and reported once", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  world.outOfReach = true;
  const ending = world.end(producer, true);
  await world.pass(1_500);
  world.outOfReach = false;
  await world.pass(2_100);
  assert.equal((await ending).errorCode, ErrorCode.NONE);
  assert.equal(world.state, "CompleteCommit");
  assert.equal(world.problems.length, 1);
});

Deno.test("An open transaction is aborted at its timeout with a raised epoch, and its producer is fenced", async () => {
  for (const protocol of [1, 2] as const) {
    const world = await World.start();
    const producer = await world.ongoing(2_000);
    await world.pass(1_900);
    assert.equal(world.state, "Ongoing");
    await world.pass(200);
    assert.equal(world.state, "CompleteAbort");
    assert.deepEqual(world.markers, ["abort t/0 by 1"]);
    assert.equal((await world.end(producer, true, protocol)).errorCode, ErrorCode.PRODUCER_FENCED);
    const anew = await world.init();
    assert.deepEqual(anew, { errorCode: ErrorCode.NONE, producerId: producer.producerId, producerEpoch: 2 });
  }
});

Deno.test("A transaction times out whether its timeout expires during a coordinator's outage or after it", async () => {
  const before = await World.start();
  await before.ongoing(2_000);
  before.disk.crash();
  before.clock.advance(60_000);
  await before.crash();
  await before.pass(100);
  assert.equal(before.state, "CompleteAbort");
  const after = await World.start();
  await after.ongoing(2_000);
  await after.pass(1_000);
  await after.crash();
  assert.equal(after.state, "Ongoing");
  await after.pass(1_100);
  assert.equal(after.state, "CompleteAbort");
});

Deno.test("Wall clock jumps affect neither transaction timeouts nor ID expiry, also across a takeover", async () => {
  for (const [hours, crashes] of [[5, false], [5, true], [-5, false], [-5, true]] as const) {
    const world = await World.start();
    await world.ongoing(2_000);
    await world.init(null, TIMEOUT_MS, "idle");
    world.clock.jumpWall(hours * 3_600_000);
    if (crashes) await world.crash();
    await world.pass(1_900);
    await world.coordinator.expire();
    assert.deepEqual([world.state, world.coordinator.describe("idle")?.state], ["Ongoing", "Empty"]);
    await world.pass(200);
    assert.equal(world.state, "CompleteAbort");
    world.clock.advance(world.settings.idExpirationMs);
    await world.coordinator.expire();
    assert.equal(world.coordinator.describe("idle"), undefined);
  }
});

Deno.test("A transactional ID with an Ongoing transaction does not expire", async () => {
  const world = await World.start();
  world.settings = { ...world.settings, idExpirationMs: 1 };
  await world.ongoing();
  await world.pass(100);
  await world.coordinator.expire();
  assert.equal(world.state, "Ongoing");
});

Deno.test("A transaction's timeout counts from its own start, not from that of the previous one", async () => {
  const world = await World.start();
  const producer = await world.ongoing(2_000);
  await world.end(producer, true);
  await world.pass(1_500);
  await world.coordinator.add("x", producer, one);
  await world.pass(1_000);
  assert.equal(world.state, "Ongoing");
  await world.pass(1_100);
  assert.equal(world.state, "CompleteAbort");
});

Deno.test("InitProducerId gets CONCURRENT_TRANSACTIONS until the open transaction is aborted, then a higher epoch", async () => {
  const world = await World.start();
  const zombie = await world.ongoing();
  world.outOfReach = true;
  assert.equal((await world.init()).errorCode, ErrorCode.CONCURRENT_TRANSACTIONS);
  await world.pass(200);
  assert.equal((await world.init()).errorCode, ErrorCode.CONCURRENT_TRANSACTIONS);
  assert.equal((await world.end(zombie, true)).errorCode, ErrorCode.PRODUCER_FENCED);
  world.outOfReach = false;
  await world.pass(2_100);
  const { errorCode, producerId, producerEpoch } = await world.init();
  assert.deepEqual([errorCode, producerId, producerEpoch], [ErrorCode.NONE, zombie.producerId, 2]);
});

Deno.test("InitProducerId with a wrong epoch gets PRODUCER_FENCED, and does not abort the transaction", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  const stranger = { ...producer, producerEpoch: 9 };
  assert.equal((await world.init(stranger)).errorCode, ErrorCode.PRODUCER_FENCED);
  assert.equal(world.state, "Ongoing");
});

Deno.test("InitProducerId returns INVALID_TRANSACTION_TIMEOUT for a timeout out of range", async () => {
  const world = await World.start();
  for (const timeoutMs of [0, -1, 900_001]) {
    assert.equal((await world.init(null, timeoutMs)).errorCode, ErrorCode.INVALID_TRANSACTION_TIMEOUT);
  }
  assert.equal((await world.init(null, 900_000)).errorCode, ErrorCode.NONE);
});

Deno.test("An unknown transactional ID gets INVALID_PRODUCER_ID_MAPPING, an empty one INVALID_REQUEST", async () => {
  const world = await World.start();
  const producer = { producerId: 1, producerEpoch: 0 };
  assert.equal(await world.coordinator.add("x", producer, one), ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  assert.equal(world.coordinator.verify("x", producer, one), ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  assert.equal((await world.end(producer, true)).errorCode, ErrorCode.INVALID_PRODUCER_ID_MAPPING);
  assert.equal(await world.coordinator.add("", producer, one), ErrorCode.INVALID_REQUEST);
});

Deno.test("Concurrent InitProducerId requests for one ID get one producer ID and successive epochs", async () => {
  const world = await World.start();
  const both = await Promise.all([world.init(), world.init()]);
  assert.equal(both[0].producerId, both[1].producerId);
  assert.deepEqual(both.map(({ producerEpoch }) => producerEpoch), [0, 1]);
  assert.equal(world.coordinator.describe("x")?.producerEpoch, 1);
  await world.crash();
  assert.equal(world.coordinator.describe("x")?.producerEpoch, 1);
});

Deno.test("InitProducerId gets COORDINATOR_NOT_AVAILABLE and stores nothing if producer ID allocation fails", async () => {
  const world = await World.start();
  world.noProducerIds = true;
  assert.equal((await world.init()).errorCode, ErrorCode.COORDINATOR_NOT_AVAILABLE);
  assert.equal(world.coordinator.describe("x"), undefined);
});

Deno.test("The transaction coordinator rejects requests when stopped, loading, or after a journal error", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  await world.coordinator.stop();
  assert.equal((await world.init()).errorCode, ErrorCode.NOT_COORDINATOR);
  world.coordinator = world.begin();
  assert.equal((await world.init()).errorCode, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS);
  await world.coordinator.loaded;
  world.disk.faults = { ...world.disk.faults, write: 1 };
  assert.equal((await world.end(producer, true)).errorCode, ErrorCode.COORDINATOR_NOT_AVAILABLE);
  assert.equal((await world.init()).errorCode, ErrorCode.COORDINATOR_NOT_AVAILABLE);
  assert.deepEqual(world.markers, [], "what is not durably decided is not carried out");
  world.disk.calm();
  await world.crash();
  assert.equal(world.state, "Ongoing");
});

Deno.test("An idle transactional ID expires a minute after a takeover, however rare the checks are", async () => {
  const world = await World.start();
  world.settings = { ...world.settings, idExpirationMs: 1000, idExpiryIntervalMs: 3_600_000 };
  await world.init();
  await world.crash();
  assert.equal(world.state, "Empty");
  await world.pass(60_000);
  assert.equal(world.state, undefined);
});

Deno.test("An idle transactional ID expires durably, and gets a new producer ID when it is used again", async () => {
  const world = await World.start();
  const before = await world.init();
  await world.ongoing();
  await world.init(null, TIMEOUT_MS, "idle");
  world.clock.advance(999_000);
  await world.coordinator.expire();
  assert.notEqual(world.coordinator.describe("idle"), undefined);
  world.clock.advance(2_000);
  await world.disk.settle();
  await world.coordinator.expire();
  assert.equal(world.coordinator.describe("idle"), undefined);
  await world.crash();
  assert.equal(world.coordinator.describe("idle"), undefined);
  const anew = await world.init({ producerId: before.producerId + 1, producerEpoch: 0 }, TIMEOUT_MS, "idle");
  assert.equal(anew.errorCode, ErrorCode.NONE);
  assert.notEqual(anew.producerId, before.producerId + 1);
});

Deno.test("The transaction coordinator skips and reports an unreadable entry, and loads the others", async () => {
  const world = await World.start();
  await world.ongoing();
  await world.coordinator.stop();
  const { Journal } = await import("../../../../lib/storage/journal/journal.ts");
  const journal = await Journal.open({
    ...soleOwner,
    disk: world.disk,
    folder: "data/transactions",
    epoch: world.epoch++,
  });
  await journal.append([{ key: Uint8Array.of(0, 0, 0, 1, 121), value: Uint8Array.of(0, 0, 0) }]);
  await journal.close();
  await world.open();
  assert.equal(world.problems.length, 1);
  assert.equal(world.state, "Ongoing");
});

Deno.test("A hung marker write does not block a coordinator's stop, and the next coordinator resends it", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  world.hangs = true;
  void world.end(producer, true);
  await world.pass(100);
  let isStopped = false;
  void world.coordinator.stop().then(() => isStopped = true);
  await world.pass(2000);
  assert.ok(isStopped);
  world.hangs = false;
  await world.open();
  assert.deepEqual([world.state, world.markers.length], ["CompleteCommit", 2]);
});

Deno.test("A coordinator that loses its session while it loads sends no marker", async () => {
  const world = await World.start();
  const producer = await world.ongoing();
  world.outOfReach = true;
  void world.end(producer, true);
  await world.disk.settle();
  world.outOfReach = world.hasSession = false;
  await world.crash();
  assert.deepEqual(world.markers, []);
  world.hasSession = true;
  await world.crash();
  assert.equal(world.markers.length, 1);
});

Deno.test("Many clients that fill the memory do not evict the transactional IDs of a client with few", async () => {
  const world = await World.start();
  world.memory = new MemoryPool(100_000);
  world.settings = { ...world.settings, idExpirationMs: 1e9, timeoutIntervalMs: 1e9 };
  await world.crash();
  const init = async (client: string, id: string) =>
    (await runAsClient(client, () => world.coordinator.init(id, { expected: null, timeoutMs: 1000 }))).errorCode;
  for (const id of ["first", "second"]) await init("modest", id);
  world.clock.advance(3_600_000);
  for (let at = 0; await init(`address-${at}`, `${at}`) === ErrorCode.NONE;) at++;
  assert.notEqual(world.coordinator.describe("first"), undefined);
});

Deno.test("When memory is short, the largest client's oldest transactional IDs expire after an hour", async () => {
  const world = await World.start();
  world.memory = new MemoryPool(100_000);
  world.settings = { ...world.settings, idExpirationMs: 1e9, timeoutIntervalMs: 1e9 };
  await world.crash();
  const init = async (client: string, id: string) =>
    (await runAsClient(client, () => world.coordinator.init(id, { expected: null, timeoutMs: 1000 }))).errorCode;
  await init("modest", "kept");
  let count = 0;
  while (await init("job", `${count}`) === ErrorCode.NONE) count++;
  world.clock.advance(3_599_000);
  assert.equal(await init("job", "new"), ErrorCode.POLICY_VIOLATION);
  world.clock.advance(1000);
  assert.equal(await init("job", "new"), ErrorCode.NONE);
  await world.coordinator.stop();
  assert.equal(world.memory.usedBytes, 0);
  await world.open();
  const exists = (id: string) => world.coordinator.describe(id) !== undefined;
  assert.deepEqual(["0", `${count - 1}`, "new", "kept"].map(exists), [false, true, true, true]);
});
