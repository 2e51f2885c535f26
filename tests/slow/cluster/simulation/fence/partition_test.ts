/** Everything that a leader does to a partition's files, against everyone who can come after that leader. */

import assert from "node:assert/strict";
import type { Clock } from "../../../../../lib/base/clock.ts";
import { moveToFolder } from "../../../../../lib/broker/partitions/folders/folder_move.ts";
import { segmentStem } from "../../../../../lib/partition_state.ts";
import { buildEndTransactionMarker } from "../../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import type { Disk } from "../../../../../lib/volume/disk/disk.ts";
import { clean, configOf, put } from "../../../../quick/storage/compaction/support.ts";
import { consume, produce } from "../../../../quick/storage/support.ts";
import { openStorage } from "../../../../support/brokers/broker_storage.ts";
import { LockingTopicStore } from "../../../../support/brokers/cluster_state.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { assertFenced } from "./late_owner.ts";

const HOME = "/data/t/0";
const TORN_TAIL = "\t".repeat(70);
const PATHS = ["/data", "/other"];
const [OLD, NEW] = [1, 2].map((n) => ({
  name: "t",
  topicId: `00000000-0000-4000-8000-00000000000${n}`,
  partitions: [0],
}));

/** The parts of a broker that touch partitions. */
async function startBroker(disk: Disk, clock: Clock, seed: number) {
  const random = new SeededRandom(seed);
  const store = new LockingTopicStore({ disk, clock, dataFolder: "/data", random });
  // The barrier's session stays valid, so that only the fence can stop a late owner.
  const { folders, partitions, lead } = await openStorage({ disk, clock, random, dataFolders: PATHS, epoch: seed });
  const broker = {
    store,
    hasSession: true,
    get partition() {
      return partitions.get("t", 0)!;
    },
    get log() {
      return this.partition.openLog!;
    },
    async lead(epoch: number, { topicId } = OLD) {
      await lead("t", 0, epoch, { topicId }).opened();
      this.log.applyConfig(configOf({}));
      await this.log.tidy();
    },
    async moveTo(target: string) {
      const { partition, log } = this;
      const { leaderEpoch, topicId } = partition;
      await moveToFolder({
        clock,
        disk,
        folders,
        homeDirectory: HOME,
        topicId: topicId!,
        leaderEpoch,
        target,
        isOpen: true,
        roll: () => log.roll(),
        close: () => partition.relinquish(),
        mayLead: () => this.hasSession,
        isPresent: () => store.isPresent({ name: "t", topicId: topicId! }),
        paced: () => Promise.resolve(),
      });
    },
  };
  return broker;
}

type Broker = Awaited<ReturnType<typeof startBroker>>;
type Step = (broker: Broker, disk: Disk) => Promise<unknown>;

/** Leads under epoch 1, and writes two segments with an aborted transaction. */
async function fill(broker: Broker, topic = OLD): Promise<void> {
  await broker.lead(1, topic);
  const producer = { producerId: 7, producerEpoch: 0, coordinatorEpoch: 0, baseSequence: 0, isTransactional: true };
  await put(broker.log, "a", "a", "a");
  await produce(broker.log, buildBatch({ ...producer, timestamp: 1000, records: [{ key: "b", value: "aborted" }] }));
  await produce(broker.log, buildEndTransactionMarker({ ...producer, result: "abort" }, 1000));
}

/** The operation, after the steps that prepare it. */
const operations: Record<string, Step[]> = {
  "first takeover": [(owner) => owner.lead(1)],
  "takeover of a torn log": [(owner) => fill(owner), async (_, disk) => {
    const file = await disk.open(`${HOME}/${segmentStem(1, 2)}.log`, "write");
    await file.write(await file.size(), new TextEncoder().encode(TORN_TAIL));
  }, (owner) => owner.lead(2)],
  "takeover of an idle log": [(owner) => owner.lead(1), (owner) => owner.lead(2)],
  "roll": [(owner) => fill(owner), ({ log }) => log.roll()],
  "checkpoint": [(owner) => fill(owner), ({ log }) => log.checkpoint()],
  "retention": [(owner) => fill(owner), ({ log }) => {
    log.applyConfig(configOf({ deletes: true, retentionMs: 1 }));
    return log.enforceRetention();
  }],
  "DeleteRecords": [(owner) => fill(owner), ({ log }) => log.deleteRecords(3)],
  "compaction": [(owner) => fill(owner), ({ log }) => log.roll(), ({ log }) => {
    log.applyConfig(configOf({ segmentBytes: 10_000 }));
    return clean(log);
  }],
  "relinquish": [(owner) => fill(owner), ({ partition }) => partition.relinquish()],
  "folder move": [(owner) => owner.lead(1), ({ log }) => put(log, "a"), (owner) => owner.moveTo("/other")],
};

const rivals: Record<string, (rival: Broker, owner: Broker) => Promise<unknown>> = {
  async "a successor"(rival, owner) {
    owner.hasSession = false;
    await rival.lead(3);
    await put(rival.log, "c");
  },
  async "two successors that have left"(rival, owner) {
    owner.hasSession = false;
    for (const epoch of [3, 4]) {
      await rival.lead(epoch);
      await put(rival.log, "c");
      await rival.partition.relinquish();
    }
  },
  async "a recreated topic"(rival) {
    // The old files stay, as they do while a broker has them open.
    await rival.store.locked("t", (fence) => rival.store.deletion.deleteTopic(fence, OLD, () => new Promise(() => {})));
    await rival.store.createTopic(NEW);
    await fill(rival, NEW);
  },
};

for (const [operation, steps] of Object.entries(operations)) {
  for (const [who, depose] of Object.entries(rivals)) {
    Deno.test(`A deposed leader's late ${operation} changes no file of ${who}`, () =>
      assertFenced(async ({ ownerDisk, rivalDisk, clock }) => {
        const owner = await startBroker(ownerDisk, clock, 1);
        const rival = await startBroker(rivalDisk, clock, 2);
        await rival.store.createTopic(OLD);
        for (const step of steps.slice(0, -1)) await step(owner, ownerDisk);
        let ignored = /^\/data\/\.deleted/;
        return {
          act: () => steps.at(-1)!(owner, ownerDisk),
          tornTail: TORN_TAIL,
          async rival() {
            await depose(rival, owner);
            // Nobody reads the unused copy of a folder move.
            ignored = await rival.partition.located() === HOME
              ? /^\/data\/\.deleted|^\/other\//
              : /^\/data\/t\/0\/[^.]/;
          },
          get ignored() {
            return ignored;
          },
          async check() {
            if (rival.partition.openLog === null) return;
            await rival.log.roll();
            assert.equal((await consume(rival.log)).at(-1)?.offset, rival.log.logEndOffset - 1);
            assert.equal(rival.log.stalled, null);
          },
        };
      }));
  }
}
