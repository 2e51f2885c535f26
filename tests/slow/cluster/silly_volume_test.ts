/**
 * Two brokers on a volume where removing an open file only hides it, as on NFS: whatever leaves while consumers read it
 * leaves nothing behind, and no consumer is told of an error that is the volume's.
 */

import assert from "node:assert/strict";
import { ErrorCode, errorName } from "../../../lib/base/errors.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../../lib/protocol/messages/delete_records.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../lib/protocol/messages/delete_topics.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { longSessions, TestCluster } from "../../support/brokers/cluster_load.ts";
import { fetchedRecords } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { brokerIsKaas, type BrokerProcess, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { hasSillyVolumes, hiddenFiles, sillyVolume } from "../../support/volumes/silly_volume.ts";

const READERS = 10;
const PARTITIONS = 2;
const settings = { ...longSessions, "log.retention.check.interval.ms": "300", "log.cleaner.backoff.ms": "300" };
const leaving = { "segment.bytes": "20000", "retention.bytes": "60000" };
const compacted = {
  "cleanup.policy": "compact",
  "segment.bytes": "20000",
  "min.cleanable.dirty.ratio": "0.01",
};
/** What a reader may be told besides its records, and of a topic that goes. */
const whileReading: readonly ErrorCode[] = [ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE];
const whileGoing: readonly ErrorCode[] = [
  ...whileReading,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
];

/** Reads a partition from its beginning again and again until it is stopped, or the topic is gone. */
class Reader {
  readonly told = new Set<ErrorCode>();
  records = 0;
  #stopped = false;
  readonly #done: Promise<void>;

  constructor(leader: BrokerProcess, private readonly topic: string, private readonly partition: number) {
    this.#done = this.#run(leader);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
  }

  async #run(leader: BrokerProcess): Promise<void> {
    const { topic, partition } = this;
    const client = await RawClient.connect(leader.port);
    let fetchOffset = 0;
    while (!this.#stopped) {
      const { responses } = await client.call(fetchRequest, fetchResponse, 12, {
        maxWaitMs: 50,
        minBytes: 1,
        // Small, so that a reader is in the middle of its segments most of the time.
        maxBytes: 3000,
        forgottenTopicsData: [],
        topics: [{ topic, topicId: ZERO_UUID, partitions: [{ partition, fetchOffset, partitionMaxBytes: 3000 }] }],
      });
      const { errorCode, logStartOffset, highWatermark, records } = responses[0].partitions[0];
      this.told.add(errorCode as ErrorCode);
      if (errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) break;
      const read = errorCode === ErrorCode.NONE ? fetchedRecords(records) : [];
      this.records += read.length;
      if (read.length > 0) fetchOffset = read.at(-1)!.offset + 1;
      else if (errorCode !== ErrorCode.NONE || fetchOffset >= highWatermark) fetchOffset = Math.max(0, logStartOffset);
    }
    client.close();
  }
}

async function write(cluster: TestCluster, topic: string, batches: number): Promise<void> {
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const client = await RawClient.connect((await cluster.leaderOf(topic, partition)).port);
    for (let round = 0; round < batches; round++) {
      const records = buildBatch({
        timestamp: Date.now(),
        records: Array.from({ length: 10 }, (_, i) => ({ key: `key ${i}`, value: `${round} ${"x".repeat(100)}` })),
      });
      const { responses } = await client.call(produceRequest, produceResponse, 9, {
        acks: -1,
        timeoutMs: 10_000,
        topicData: [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index: partition, records }] }],
      });
      assert.equal(responses[0].partitionResponses[0].errorCode, ErrorCode.NONE);
    }
    client.close();
  }
}

Deno.test({
  name: "With NFS-style silly renames, retention, compaction and DeleteTopics under ten consumers leave no file",
  ignore: !hasSillyVolumes || !brokerIsKaas || !brokersAreOwned,
  async fn() {
    const volume = await sillyVolume();
    const dataFolder = `${volume.folder}/data`;
    await Deno.mkdir(dataFolder);
    const cluster = await TestCluster.start(2, {
      dataFolder,
      settings: { ...settings, "delete.topic.retention.ms": "0" },
    });
    try {
      const readers: Reader[] = [];
      for (const [topic, configs] of [["leaving", leaving], ["table", compacted]] as const) {
        await cluster.createTopic(topic, PARTITIONS, configs);
        await cluster.spread(topic, cluster.brokers);
        await write(cluster, topic, 5);
        for (let i = 0; i < READERS / 2; i++) {
          readers.push(new Reader(await cluster.leaderOf(topic, i % PARTITIONS), topic, i % PARTITIONS));
        }
      }
      const logs = () => cluster.brokers.map((broker) => broker.logs()).join("");
      await write(cluster, "leaving", 150);
      await write(cluster, "table", 150);
      await until(
        () => /segments removed by retention/.test(logs()) && /compacted/.test(logs()),
        "both to have happened",
      );
      for (const reader of readers) {
        assert.ok(reader.records > 0);
        const wrong = [...reader.told].filter((code) => !whileReading.includes(code));
        assert.deepEqual(wrong.map(errorName), []);
      }

      const { port } = await cluster.leaderOf("leaving", 0);
      const client = await RawClient.connect(port);
      const cut = await client.call(deleteRecordsRequest, deleteRecordsResponse, 2, {
        topics: [{ name: "leaving", partitions: [{ partitionIndex: 0, offset: -1 }] }],
        timeoutMs: 10_000,
      });
      assert.equal(cut.topics[0].partitions[0].errorCode, ErrorCode.NONE);
      const deleted = await client.call(deleteTopicsRequest, deleteTopicsResponse, 5, {
        topics: [],
        topicNames: ["leaving", "table"],
        timeoutMs: 10_000,
      });
      assert.deepEqual(deleted.responses.map(({ errorCode }) => errorCode), [ErrorCode.NONE, ErrorCode.NONE]);
      client.close();
      for (const reader of readers) {
        await reader.stop();
        const wrong = [...reader.told].filter((code) => !whileGoing.includes(code));
        assert.deepEqual(wrong.map(errorName), []);
      }
      const left = () =>
        [...Deno.readDirSync(dataFolder)].map(({ name }) => name).filter((name) => name !== "__cluster");
      await until(() => {
        const names = left().filter((name) => name !== ".deleted" && name !== ".wal@kaas");
        const waiting = left().includes(".deleted") ? [...Deno.readDirSync(`${dataFolder}/.deleted`)] : [];
        return names.sort().join() === ".ballast@0,.ballast@1" && waiting.length === 0;
      }, "the folders to be gone");
      assert.deepEqual(hiddenFiles(dataFolder), []);
      assert.doesNotMatch(logs(), /"level":"error"|failed|could not be removed/);
    } catch (error) {
      for (const broker of cluster.brokers) console.error(`broker on ${broker.port}:\n${broker.logs()}`);
      throw error;
    } finally {
      await cluster.stop();
      await volume.unmount();
    }
  },
});
