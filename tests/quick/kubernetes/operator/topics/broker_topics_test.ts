import assert from "node:assert/strict";
import { silentLogger } from "../../../../../lib/base/observability/logger.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { proposeClusterId } from "../../../../../lib/cluster/membership/cluster_id.ts";
import { operatorTopics } from "../../../../../lib/kubernetes/operator/topics/broker_topics.ts";
import type { TopicAdmin } from "../../../../../lib/kubernetes/operator/topics/topic_admin.ts";
import { type Disk, DiskError } from "../../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../../lib/volume/disk/real_disk.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { replaceJson } from "../../../../support/volumes/json_files.ts";

interface World {
  readonly broker: Broker;
  readonly admin: TopicAdmin;
  brokerIds: number[];
}

function withTopics(test: (world: World) => Promise<void>, disk: Disk = realDisk): Promise<void> {
  return withAdminBroker(async (broker) => {
    await proposeClusterId(realDisk, `${broker.dataFolders[0]}/__cluster`, "test-cluster");
    const world: World = {
      broker,
      brokerIds: [0],
      admin: operatorTopics({
        topics: broker.topics,
        config: broker.config,
        logger: silentLogger,
        disk,
        dataFolder: broker.dataFolders[0],
        brokerIds: () => world.brokerIds,
        canUndelete: () => true,
        mayDelete: () => true,
      }),
    };
    await test(world);
  }, { disk, settings: { "num.partitions": 3, "default.replication.factor": 3 } });
}

const none = new Map<string, string>();

Deno.test("TopicAdmin creates a topic with the defaults, adds partitions, configures and deletes it", async () => {
  await withTopics(async ({ admin, broker }) => {
    assert.equal(await admin.create("orders", null, new Map([["preallocate", "TRUE"]])), null, "one copy will do");
    const made = admin.get("orders")!;
    assert.deepEqual([made.partitionCount, made.config], [3, new Map([["preallocate", "true"]])]);
    assert.equal(await admin.grow(made, 5), null);
    assert.equal(await admin.configure(made, new Map([["retention.ms", "+5"]])), null);
    const { partitionCount, config, topicId } = admin.get("orders")!;
    assert.deepEqual([partitionCount, config, topicId], [5, new Map([["retention.ms", "5"]]), made.topicId]);
    assert.deepEqual([...admin.all()].map(({ name }) => name), ["orders"]);
    assert.equal(await admin.delete(made), null);
    assert.equal(await admin.delete(made), null, "what is gone is gone");
    assert.deepEqual([admin.get("orders"), broker.topics.size], [null, 0]);
  });
});

Deno.test("TopicAdmin.canonical() normalizes configs as a topic stores them, and rejects invalid ones", async () => {
  await withTopics(async ({ admin }) => {
    const spelled = new Map([
      ["preallocate", " True "],
      ["retention.ms", "9007199254740993"],
      ["cleanup.policy", "compact , delete"],
      ["min.cleanable.dirty.ratio", "0.50"],
    ]);
    assert.equal(await admin.create("orders", 1, spelled), null);
    assert.deepEqual(admin.canonical(spelled), admin.get("orders")!.config);
    assert.equal(admin.get("orders")!.config.get("retention.ms"), "9007199254740993");
    admin.onChange(() => {});
    const refused = admin.canonical(new Map([["retention.ms", "soon"]]));
    assert.ok("reason" in refused);
    assert.equal(refused.reason, "InvalidConfig");
    assert.ok("reason" in admin.canonical(new Map([["no.such.setting", "1"]])));
  });
});

Deno.test("TopicAdmin rejects an invalid change with the name of Kafka's error as the reason", async () => {
  await withTopics(async ({ admin }) => {
    await admin.create("a.b", 1, none);
    assert.equal((await admin.create("a_b", 1, none))?.reason, "InvalidTopicException");
    assert.equal((await admin.create("x", 10_001, none))?.reason, "PolicyViolation");
    assert.equal((await admin.create("a.b", 1, none))?.reason, "TopicAlreadyExists");
    const topic = admin.get("a.b")!;
    assert.equal((await admin.grow(topic, 1))?.reason, "InvalidPartitions");
    assert.equal((await admin.configure(topic, new Map([["retention.ms", "soon"]])))?.reason, "InvalidConfig");
    assert.equal((await admin.configure({ ...topic, topicId: "other" }, none))?.reason, "TopicGone");
  });
});

Deno.test("TopicAdmin returns NoBrokers for new topics and partitions while no broker is alive", async () => {
  await withTopics(async (world) => {
    await world.admin.create("orders", 1, none);
    world.brokerIds = [];
    const refused = [await world.admin.create("x", 1, none), await world.admin.grow(world.admin.get("orders")!, 2)];
    assert.deepEqual(refused.map((one) => [one?.reason, one?.passes]), [["NoBrokers", true], ["NoBrokers", true]]);
    assert.deepEqual([world.admin.get("x"), world.admin.get("orders")?.partitionCount], [null, 1]);
  });
});

Deno.test("TopicAdmin.delete() returns KafkaStorageError on a disk error, and can be retried", async () => {
  let refuses = false;
  const rename = (from: string, to: string) =>
    refuses ? Promise.reject(new DiskError("io", "rename", from)) : realDisk.rename(from, to);
  await withTopics(async ({ admin, broker }) => {
    await admin.create("orders", 1, none);
    const topic = admin.get("orders")!;
    refuses = true;
    assert.equal((await admin.delete(topic))?.reason, "KafkaStorageError");
    assert.equal((await admin.delete(topic))?.reason, "KafkaStorageError", "though it is out of the look-ups");
    refuses = false;
    assert.equal(await admin.delete(topic), null);
    assert.equal(await Deno.stat(`${broker.dataFolders[0]}/orders`).catch(() => null), null);
  }, { ...realDisk, rename });
});

Deno.test("TopicAdmin.delete() with the old ID of a recreated topic keeps the new topic", async () => {
  await withTopics(async ({ admin }) => {
    await admin.create("orders", 1, none);
    const old = admin.get("orders")!;
    await admin.delete(old);
    await admin.create("orders", 1, none);
    const { topicId } = admin.get("orders")!;
    assert.equal(await admin.delete(old), null);
    assert.equal(admin.get("orders")?.topicId, topicId);
  });
});

Deno.test("TopicAdmin finds another process's topic changes when it rereads, and reports each once", async () => {
  await withTopics(async ({ admin, broker }) => {
    await admin.create("orders", 1, none);
    const told: string[] = [];
    admin.onChange((name) => told.push(name));
    await admin.refresh();
    assert.deepEqual(told, []);
    const [folder] = broker.dataFolders;
    await Deno.mkdir(`${folder}/orders/1`);
    await replaceJson(realDisk, `${folder}/orders/.config.json`, { retentionMs: 7 });
    assert.equal((await admin.read("orders"))?.partitionCount, 2);
    assert.deepEqual([admin.get("orders")?.config.get("retention.ms"), told], ["7", ["orders"]]);
    await Deno.mkdir(`${folder}/other/0`, { recursive: true });
    await replaceJson(realDisk, `${folder}/other/.topic-id.json`, { topicId: crypto.randomUUID() });
    await admin.refresh();
    assert.deepEqual([admin.get("other")?.partitionCount, told], [1, ["orders", "other"]]);
    await Deno.remove(`${folder}/other`, { recursive: true });
    assert.equal(await admin.read("other"), null);
    assert.deepEqual(told, ["orders", "other", "other"]);
  });
});

Deno.test("A topic's ownership record applies to one topic ID, and means Retain if it is damaged", async () => {
  await withTopics(async ({ admin, broker }) => {
    await admin.create("orders", 1, none);
    const topic = admin.get("orders")!;
    await admin.setOwnership(topic, { owner: "uid", deletionPolicy: "Delete" });
    assert.equal((await admin.ownership(topic))?.owner, "uid");
    assert.equal(await admin.ownership({ ...topic, topicId: "other" }), null);
    await Deno.writeTextFile(`${broker.dataFolders[0]}/orders/.resource.json`, "{");
    assert.deepEqual(await admin.ownership(topic), { owner: null, deletionPolicy: "Retain" });
  });
});
