/** Incremental backups while object stores, brokers and partitions fail. */

import assert from "node:assert/strict";
import { OBJECT_BYTES } from "../../../../lib/backup/repository/object_writer.ts";
import { SharedProgress } from "../../../../lib/backup/repository/progress.ts";
import { backupKey } from "../../../../lib/backup/repository/repository.ts";
import { requirePoint } from "../../../../lib/backup/verdict.ts";
import { finishesWithin } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { Backups } from "../../../../lib/broker/backup/backups.ts";
import { Archiver } from "../../../../lib/broker/backup/increments/archiver.ts";
import { IncrementParticipant } from "../../../../lib/broker/backup/increments/increment_participant.ts";
import { MetadataChanges } from "../../../../lib/broker/backup/increments/metadata_changes.ts";
import { ownedJournals } from "../../../../lib/broker/backup/snapshots/cluster_cut.ts";
import { createDefaultTopic } from "../../../../lib/broker/handlers/shared/topic_creation.ts";
import { shardOptions } from "../../../../lib/broker/shards/create_coordinators.ts";
import { OwnedShards } from "../../../../lib/broker/shards/owned_shards.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { EMPTY_INCREMENT_REPLY } from "../../../../lib/protocol/messages/snapshots.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { Journal } from "../../../../lib/storage/journal/journal.ts";
import { StoreError } from "../../../../lib/storage/remote/object_store.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { soleOwner } from "../../../support/volumes/no_session.ts";
import { BackupWorld } from "./backup_world.ts";

/** Returns a world with a base backup of two records, and an incremental backup. */
async function archivedWorld() {
  const clock = new SimulatedClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(1), clock });
  const world = await BackupWorld.open(disk, clock, 1);
  await world.append();
  const { id } = await world.backUp();
  await world.archive();
  return { world, clock, disk, backup: await world.stores.backup(world.backupLeader.state!.url!, backupKey(id)) };
}

Deno.test("An incremental backup keeps journal entries that fill several batches", async () => {
  const { world, disk, backup } = await archivedWorld();
  const path = "__cluster/transactions/0";
  const journal = new Map(ownedJournals(world.options.coordinators)).get(path)!;
  const entry = (key: number) => ({ key: Uint8Array.of(key), value: new Uint8Array(200_000) });
  await journal.append([1, 2, 3, 4].map(entry));
  await journal.append([entry(5)]);
  const { number: last } = await world.archiver.archive();
  await disk.makeFolder("copy/__cluster/transactions");
  await world.stores.replay(backup, [], { last, topics: [], root: "copy", tailsFolder: "copy" });
  const copy = await Journal.open({ ...soleOwner, disk, folder: `copy/${path}`, epoch: 2 });
  assert.deepEqual(Array.from(copy.entries(), ({ key }) => key[0]), [1, 2, 3, 4, 5]);
});

Deno.test("A base backup closes the gap that an unreadable partition left in incremental backups", async () => {
  const { world } = await archivedWorld();
  const log = await world.log();
  await world.append();
  log.read = () => ({ kind: "refused", errorCode: ErrorCode.KAFKA_STORAGE_ERROR });
  await world.archive();
  assert.deepEqual(Object.values(world.archiver.gaps), ["unreadable"]);
  Reflect.deleteProperty(log, "read");
  await createDefaultTopic(world.broker, "other");
  await world.backUp();
  const end = await world.append();
  await world.archive();
  assert.deepEqual(world.archiver.gaps, {});
  await world.assertRestores(0, end);
});

Deno.test("A cluster keeps its repository after an object store outage that begins with a lost response", async () => {
  const { world, world: { stores, archiver, backupLeader }, backup: { url } } = await archivedWorld();
  const append = stores.append.bind(stores);
  const fail = () => Promise.reject(new StoreError("unavailable", url));
  await world.append();
  stores.append = (...args) => append(...args).then(stores.append = fail);
  for (let attempts = 0; attempts < 100; attempts++) await assert.rejects(archiver.archive(), StoreError);
  stores.append = append;
  await backupLeader.checkOwnership();
  assert.equal(backupLeader.state!.url, url);
  const end = await world.append();
  await world.archive();
  await world.assertRestores(0, end);
});

Deno.test("An incremental backup includes a partition that was hung only when the backup began", async () => {
  const { world } = await archivedWorld();
  const end = await world.append();
  let looks = 0;
  Object.defineProperty(world.broker.partitions.get("t", 0), "isHung", { get: () => looks++ === 0 });
  await world.archive();
  await world.assertRestores(0, end);
});

Deno.test("Incremental backups resume at once after a controller change interrupted their initialization", async () => {
  const { world, world: { options }, disk } = await archivedWorld();
  const cluster = Object.defineProperty(options.cluster, "controllerId", { value: 0, writable: true });
  const backups = new Backups(options);
  for (const controllerId of [1, 0]) {
    Object.assign(cluster, { controllerId: 0 });
    backups.tick();
    Object.assign(cluster, { controllerId });
    await disk.settle();
  }
  const end = await world.append();
  const request = { id: "", step: "stop" as const, lost: [], renewals: 0 };
  assert.ok(await backups.handOver(request, 0) ?? await backups.handOver(request, 0));
  await world.assertRestores(0, end);
});

Deno.test("An incremental backup's timestamp is when brokers captured their offsets, despite a controller pause", async () => {
  const { world, clock, disk, backup } = await archivedWorld();
  Object.assign(world.options.cluster, { nodeIds: () => [0, 1], isListed: () => true });
  const call = () => Promise.resolve({ ...EMPTY_INCREMENT_REPLY, monotonicMs: clock.monotonicMs() });
  Object.assign(world.broker.connections, { call });
  await world.append();
  const startMs = clock.wallMs();
  const archiving = world.archiver.archive();
  await disk.settle();
  clock.advance(3000);
  await archiving;
  const found = await world.stores.assess(backup.url, { readBytes: 0 }, new SharedProgress());
  assert.equal(requirePoint(found, false).takenMs - startMs, 50);
});

Deno.test("An incremental backup does not refer to another object store while brokers differ in backup.url", async () => {
  const { world, world: { options, backupLeader }, disk } = await archivedWorld();
  await disk.makeFolder(`other/${backupLeader.state!.name}`);
  const participant = new IncrementParticipant({
    ...options,
    config: BrokerConfig.of({ "backup.url": "file:///other" }),
  });
  const archiver = new Archiver({
    isCopy: () => false,
    ...options,
    participant,
    metadata: new MetadataChanges(options),
    isBackupLeader: () => true,
    state: () => backupLeader.state!,
  });
  const end = await world.append();
  await archiver.archive().catch(() => archiver.archive());
  const log = await world.log();
  log.append(buildBatch({ records: [{ value: new Uint8Array(OBJECT_BYTES) }] }), 0);
  await log.sync();
  await assert.rejects(archiver.archive(), /backup.url differs/);
  await world.assertRestores(0, end);
});

Deno.test("A broker with a frozen commit barrier hands a shard over without acknowledging a pending entry", async () => {
  const { world: { storage }, clock, disk } = await archivedWorld();
  const absent = { loaded: Promise.resolve(), availability: ErrorCode.NONE, list: () => [], stop: async () => {} };
  let opening!: Promise<Journal>;
  const shards = new OwnedShards(shardOptions(storage.platform, storage, "__cluster/test"), {
    absent,
    shardOf: () => 0,
    create(options) {
      opening = Journal.open(options);
      return { ...absent, stop: async () => await (await opening).close() };
    },
  });
  shards.lead(0, 1);
  storage.barrier.freeze(1);
  const appending = (await opening).append([{ key: Uint8Array.of(1), value: null }]);
  const outcomes = [appending, shards.resign(0)].map((work) => finishesWithin(clock, 5000, work));
  for (let seconds = 0; seconds < 5; seconds++) await disk.settle().then(() => clock.advance(1000));
  assert.deepEqual(await Promise.all(outcomes), [false, true]);
});
