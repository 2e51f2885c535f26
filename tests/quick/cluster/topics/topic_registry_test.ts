import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { Broker } from "../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic, createTopic } from "../../../../lib/broker/handlers/shared/topic_creation.ts";
import { type Topic, Topics } from "../../../../lib/cluster/topics/topic_registry.ts";
import { FolderTopicStore } from "../../../../lib/cluster/topics/topic_store.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { appendRecords, withAdminBroker } from "../../../support/brokers/admin_broker.ts";
import { addTopic, stateOptions } from "../../../support/brokers/cluster_state.ts";
import { HandleRegistry } from "../../../support/volumes/handle_registry.ts";
import { readJson, replaceJson } from "../../../support/volumes/json_files.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { unsyncedDisk } from "../../../support/volumes/unsynced_disk.ts";
import { HookedDisk, ManualClock } from "../../storage/support.ts";

async function created(broker: Broker, name: string, numPartitions = 1): Promise<Topic> {
  const wish = { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] };
  const topic = await createTopic(broker, wish);
  assert.ok("topicId" in topic);
  return topic;
}

/** The real disk, on which renames fail with `kind` while that is set. */
function failingDisk(): { disk: Disk; refuseRenames: (kind: "no-space" | "io" | null) => void } {
  let failure: "no-space" | "io" | null = null;
  const rename = (from: string, to: string) =>
    failure === null ? realDisk.rename(from, to) : Promise.reject(new DiskError(failure, "rename", from));
  return { disk: { ...realDisk, rename }, refuseRenames: (kind) => failure = kind };
}

Deno.test("A topic is looked up by name and by id, and by neither after it is deleted", async () => {
  await withAdminBroker(async (broker) => {
    const { topics } = broker;
    const topic = await created(broker, "t");
    assert.equal(topics.get("t"), topic);
    assert.equal(topics.getById(topic.topicId), topic);
    assert.equal(await topics.delete(topic), null);
    assert.equal(topics.get("t"), undefined);
    assert.equal(topics.getById(topic.topicId), undefined);
    assert.equal(topics.size, 0);
  });
});

Deno.test("Concurrent topic creations take the lock once, and notify listeners when all topics exist", async () => {
  const disk = new HookedDisk();
  const allBegun = Promise.withResolvers<void>();
  // None is done before all have begun, and no timer ends the wait for the others.
  disk.hook = () => {
    if (disk.operations.filter((one) => one === "makeFolder 0").length === 3) allBegun.resolve();
    if (disk.operations.at(-1) === "makeFolder 0") return allBegun.promise;
  };
  await withAdminBroker(async (broker) => {
    const knownWhenReported = new Set<number>();
    broker.topics.subscribe({ partitionsAdded: () => void knownWhenReported.add(broker.topics.size) });
    disk.operations.length = 0;
    await Promise.all([1, 2, 40].map((partitions) => created(broker, `t${partitions}`, partitions)));
    assert.equal(disk.operations.filter((operation) => operation === "list changes").length, 1);
    assert.deepEqual([...knownWhenReported], [3]);
  }, { disk, clock: new ManualClock() });
});

Deno.test("A topic named like one of kaas's own files can be changed", async () => {
  await withAdminBroker(async (broker, restart) => {
    const names = [".probe.a-1.tmp", ".topic-id.json", ".config.json", ".nfs0001", ".x.a-1.tmp", "last"];
    for (const name of names) await created(broker, name);
    const { topics } = await restart();
    for (const name of names) assert.equal(await topics.delete(topics.get(name)!), null, name);
  });
});

Deno.test("A broker default that changes during a topic's creation or failed deletion applies to it", async () => {
  const disk = new HookedDisk();
  await withAdminBroker(async (broker) => {
    const setRetention = (ms: number) =>
      broker.config.replaceAltered("dynamic-default", new Map([["log.retention.ms", ms]]));
    disk.hook = (operation) => operation === "rename" ? setRetention(-1) : undefined;
    const topic = await created(broker, "t");
    assert.equal(broker.topics.get("t")!.settings["retention.ms"], -1);
    disk.hook = (operation, path) => {
      if (operation !== "rename") return;
      setRetention(5);
      throw new DiskError("io", operation, path);
    };
    assert.notEqual(await broker.topics.delete(topic), null);
    assert.equal(broker.topics.get("t")!.settings["retention.ms"], 5);
  }, { disk });
});

Deno.test("Deleting a topic that was deleted or recreated meanwhile leaves the new one alone", async () => {
  await withAdminBroker(async (broker) => {
    const old = await created(broker, "t");
    const [first, second] = await Promise.all([broker.topics.delete(old), broker.topics.delete(old)]);
    assert.deepEqual([first, second?.errorCode], [null, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]);
    const anew = await created(broker, "t");
    assert.equal((await broker.topics.delete(old))?.errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.deepEqual(broker.topics.get("t"), anew);
  });
});

Deno.test("A topic change starts from the stored state, and preserves another broker's recent change", async () => {
  await withAdminBroker(async (broker) => {
    const topic = await created(broker, "t");
    const path = `${broker.dataFolders[0]}/t/.config.json`;
    const file = await readJson(realDisk, path, (json) => json as Record<string, unknown>);
    await replaceJson(realDisk, path, { ...file, retentionMs: 1000 });
    const seen: unknown[] = [];
    const configured = await broker.topics.configure(topic, ({ overrides }) => {
      seen.push(overrides.get("retention.ms"));
      return new Map([...overrides, ["max.message.bytes", 2000]]);
    });
    assert.ok("topicId" in configured);
    assert.deepEqual(seen, [1000]);
    assert.deepEqual([...configured.overrides.keys()].sort(), ["max.message.bytes", "retention.ms"]);
    await Deno.mkdir(`${broker.dataFolders[0]}/t/1`);
    const counted: number[] = [];
    const grown = await broker.topics.addPartitions(configured, 3, (present) => {
      counted.push(present.partitionCount);
      return { leaders: new Map() };
    });
    assert.ok("topicId" in grown);
    assert.deepEqual([counted, grown.partitionCount], [[2], 3]);
  });
});

Deno.test("isAsCreated() is false after any attempt to configure, expand or delete a topic", async () => {
  const { disk, refuseRenames } = failingDisk();
  await withAdminBroker(async (broker) => {
    const { topics } = broker;
    const changes = [
      (topic: Topic) => topics.configure(topic, () => new Map([["max.message.bytes", 2000]])),
      (topic: Topic) => topics.addPartitions(topic, 2, () => ({ leaders: new Map() })),
      (topic: Topic) => topics.delete(topic),
    ];
    for (const [at, change] of changes.entries()) {
      for (const failure of ["io", null] as const) {
        const topic = await created(broker, `t-${at}-${failure}`);
        assert.ok(topics.isAsCreated(topic.name));
        refuseRenames(failure);
        await change(topic);
        refuseRenames(null);
        assert.ok(!topics.isAsCreated(topic.name), topic.name);
      }
    }
  }, { disk });
});

Deno.test("Every handle on a topic's files is closed before they are removed", async () => {
  const disk = new HandleRegistry(realDisk);
  await withAdminBroker(async (broker) => {
    const topic = await created(broker, "t");
    await appendRecords(broker, "t", 3);
    const folder = `${broker.dataFolders[0]}/t`;
    assert.ok(disk.openPaths(folder).length > 0);
    assert.equal(await broker.topics.delete(topic), null);
    assert.equal(existsSync(folder), false);
  }, { disk });
});

Deno.test("A recreated topic has no data of the earlier topic with its name", async () => {
  await withAdminBroker(async (broker) => {
    const old = await created(broker, "t");
    await appendRecords(broker, "t", 3);
    await broker.topics.delete(old);
    await created(broker, "t");
    const log = await broker.partitions.get("t", 0)?.log();
    assert.ok(typeof log === "object");
    assert.deepEqual([log.logStartOffset, log.highWatermark, log.activeProducers()], [0, 0, []]);
  });
});

Deno.test("A topic whose creation failed on a disk error does not exist, and can be created later", async () => {
  const { disk, refuseRenames } = failingDisk();
  await withAdminBroker(async (broker) => {
    refuseRenames("no-space");
    const refused = await createDefaultTopic(broker, "t");
    assert.equal("errorCode" in refused && refused.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(broker.topics.get("t"), undefined);
    refuseRenames(null);
    await created(broker, "t");
  }, { disk });
});

Deno.test("A topic that could not be deleted keeps existing, with its committed offsets", async () => {
  const { disk, refuseRenames } = failingDisk();
  await withAdminBroker(async (broker, restart) => {
    const first = await created(broker, "t");
    const deleted: string[] = [];
    broker.topics.subscribe({ topicDeleted: ({ name }) => void deleted.push(name) });
    refuseRenames("io");
    assert.equal((await broker.topics.delete(first))?.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    assert.deepEqual([broker.topics.get("t"), deleted], [first, []]);
    refuseRenames(null);
    assert.equal(await broker.topics.delete(first), null);
    const second = await created(broker, "t");
    assert.notEqual(second.topicId, first.topicId);
    assert.equal((await restart()).topics.get("t")?.topicId, second.topicId);
  }, { disk });
});

Deno.test("A settings change that could not be stored has no effect", async () => {
  const { disk, refuseRenames } = failingDisk();
  await withAdminBroker(async (broker) => {
    const topic = await created(broker, "t");
    refuseRenames("io");
    const outcome = await broker.topics.configure(topic, () => new Map([["retention.ms", 5]]));
    assert.equal("errorCode" in outcome && outcome.errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(broker.topics.get("t")?.settings["retention.ms"], 604800000);
  }, { disk });
});

Deno.test("A topic's file keeps the keys that kaas does not know", async () => {
  await withAdminBroker(async (broker, restart) => {
    await created(broker, "t");
    const path = `${broker.dataFolders[0]}/t/.config.json`;
    await replaceJson(realDisk, path, { retentionMs: 5, replicas: 3 });
    const again = await restart();
    const topic = again.topics.get("t");
    assert.equal(topic?.settings["retention.ms"], 5);
    await again.topics.configure(topic, () => new Map([["segment.ms", 6]]));
    assert.deepEqual(await readJson(realDisk, path, (json) => json), { replicas: 3, segmentMs: 6 });
  });
});

Deno.test("An altered broker setting reaches every topic that does not set it, and its listeners", async () => {
  await withAdminBroker(async (broker) => {
    const own = await created(broker, "own");
    await broker.topics.configure(own, () => new Map([["segment.bytes", 2000]]));
    await created(broker, "other");
    const heard: [string, number][] = [];
    broker.topics.subscribe({
      topicConfigured: ({ name, settings }) => void heard.push([name, settings["segment.bytes"]]),
    });
    await broker.configStore.alter("dynamic-default", () => new Map([["log.segment.bytes", 3000]]));
    assert.deepEqual(heard.sort(), [["other", 3000], ["own", 2000]]);
    await broker.configStore.alter("dynamic-default", (present) => new Map([...present, ["max.connections", 5]]));
    assert.equal(heard.length, 2);
  });
});

Deno.test("Partitions whose creation a crash interrupted are created; a folder with a much higher index is ignored", async () => {
  await withAdminBroker(async (broker, restart) => {
    await created(broker, "t", 2);
    const folder = `${broker.dataFolders[0]}/t`;
    await Deno.mkdir(`${folder}/4`);
    await Deno.mkdir(`${folder}/2147483647`);
    const again = await restart();
    assert.equal(again.topics.get("t")?.partitionCount, 5);
    assert.ok(existsSync(`${folder}/2`) && existsSync(`${folder}/3`));
    await again.partitions.get("t", 3)?.opened();
    assert.equal(typeof await again.partitions.get("t", 3)?.log(), "object");
  });
});

Deno.test("A removed partition folder is not recreated, and the topic keeps its partition count", async () => {
  await withAdminBroker(async (broker) => {
    const topic = await created(broker, "t", 3);
    const [folder] = broker.dataFolders;
    for (const removed of [0, 2]) {
      await Deno.remove(`${folder}/t/${removed}`, { recursive: true });
      await broker.topics.reload("t");
      assert.equal(broker.topics.get("t")?.partitionCount, topic.partitionCount);
      assert.equal(existsSync(`${folder}/t/${removed}`), false);
    }
  });
});

Deno.test("Creating a topic fails if the data folder is missing, and does not recreate the folder", async () => {
  await withAdminBroker(async (broker) => {
    const [folder] = broker.dataFolders;
    await Deno.rename(folder, `${folder}-aside`);
    const wish = { name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const refusal = await createTopic(broker, wish);
    assert.ok("errorCode" in refusal && refusal.errorCode === ErrorCode.KAFKA_STORAGE_ERROR);
    assert.equal(existsSync(folder), false);
    await Deno.rename(`${folder}-aside`, folder);
  });
});

Deno.test("Topics that are deleted together are reported together, so that one assignment serves all", async () => {
  using folder = temporaryFolder();
  const options = stateOptions({ disk: unsyncedDisk, clock: new ManualClock(), dataFolder: folder.path });
  const store = new FolderTopicStore(options);
  const leftAtReport: number[] = [];
  const closedEverywhere = () => Promise.resolve(void leftAtReport.push(topics.size));
  const topics: Topics = await Topics.load({ ...options, config: BrokerConfig.of(), store, closedEverywhere });
  // More than one claim of the lock serves.
  const all = await Promise.all(Array.from({ length: 70 }, (_, at) => addTopic({ topics }, `t${at}`)));
  assert.deepEqual(await Promise.all(all.map((topic) => topics.delete(topic))), all.map(() => null));
  await Promise.all([store.leftovers.settled(), options.lock.stop()]);
  assert.deepEqual(leftAtReport, all.map(() => 0));
});
