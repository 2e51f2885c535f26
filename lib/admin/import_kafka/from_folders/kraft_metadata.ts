/** Replays Kafka's metadata log (KIP-631), from its newest snapshot on, for topics, their settings, and ACLs. */

import type { Message } from "../../../protocol/schema.ts";
import type { WireAcl } from "../../../security/authorization/acl_wire.ts";
import { ImportError } from "../outcome.ts";
import { batchesOfFile, batchesOfReplica, dataRecords, type LogReadContext } from "./kafka_log.ts";
import type { Replica } from "./log_folders.ts";
import {
  aclRecord,
  configRecord,
  decodeRecord,
  partitionChangeRecord,
  partitionRecord,
  removeAclRecord,
  removeTopicRecord,
  SAME_LEADER,
  topicRecord,
} from "./record_schemas.ts";

/** A topic of the Kafka cluster. */
export interface KafkaTopic {
  readonly name: string;
  readonly topicId: string;
  /** By index. `lastLeader` is negative if it is unknown. */
  readonly partitions: { replicationFactor: number; leaderEpoch: number; lastLeader: number }[];
}

const Type = { topic: 2, partition: 3, config: 4, partitionChange: 5, removeTopic: 9, acl: 18, removeAcl: 19 } as const;
export const SCRAM_USERS = "SCRAM users";
const otherTypes = new Map([[10, "delegation tokens"], [11, SCRAM_USERS], [14, "quotas"]]);
const Resource = { topic: 2, broker: 4 } as const;

/** The state at the end of the log. */
export class KraftMetadata {
  /** By id. */
  readonly topics = new Map<string, KafkaTopic>();
  /** The ids of the topics that were deleted since the snapshot. */
  readonly deleted: string[] = [];
  /** By id. */
  readonly acls = new Map<string, WireAcl>();
  /** The kinds of state in the log that are not imported. */
  readonly others = new Set<string>();
  readonly #settings = new Map<string, Map<string, string>>();

  /** @throws {ImportError} @throws {DiskError} */
  static async read(readContext: LogReadContext, log: Replica): Promise<KraftMetadata> {
    const metadata = new KraftMetadata();
    const snapshot = log.files.findLast((name) => /^\d{20}-\d{10}\.checkpoint$/.test(name));
    const from = parseInt(snapshot ?? "0");
    if (log.startOffset > from) throw new ImportError(`${log.path} lacks its snapshot`);
    for await (const batch of snapshot === undefined ? [] : batchesOfFile(readContext, `${log.path}/${snapshot}`)) {
      for (const { value } of dataRecords(batch)) if (value !== null) metadata.#apply(value);
    }
    for await (const { batch } of batchesOfReplica(readContext, log)) {
      for (const { offset, value } of dataRecords(batch)) if (offset >= from && value !== null) metadata.#apply(value);
    }
    return metadata;
  }

  /** Returns a topic's own settings. */
  settingsOf(topic: string): ReadonlyMap<string, string> {
    return this.#settingsOf(Resource.topic, topic);
  }

  /** The dynamic settings for all brokers. */
  get defaults(): ReadonlyMap<string, string> {
    return this.#settingsOf(Resource.broker, "");
  }

  #settingsOf(resourceType: number, resource: string): Map<string, string> {
    const key = `${resourceType} ${resource}`;
    if (!this.#settings.has(key)) this.#settings.set(key, new Map());
    return this.#settings.get(key)!;
  }

  #apply(bytes: Uint8Array): void {
    // Three varints, so far of one byte each: the frame's version, and the record's type and version.
    const [, type, version] = bytes;
    const read = <Value>(schema: Message<Value, unknown>) => decodeRecord(schema, version, bytes, 3);
    if (type === Type.topic) {
      const topic = read(topicRecord);
      this.topics.set(topic.topicId, { ...topic, partitions: [] });
    } else if (type === Type.removeTopic) {
      const { topicId } = read(removeTopicRecord);
      this.#settingsOf(Resource.topic, this.#topic(topicId).name).clear();
      this.topics.delete(topicId);
      this.deleted.push(topicId);
    } else if (type === Type.partition) {
      const { topicId, partition, replicas, leader, leaderEpoch } = read(partitionRecord);
      this.#topic(topicId).partitions[partition] = {
        replicationFactor: replicas.length,
        leaderEpoch,
        lastLeader: leader,
      };
    } else if (type === Type.partitionChange) {
      const { topicId, partition, replicas, leader } = read(partitionChangeRecord);
      const changed = this.#topic(topicId).partitions[partition];
      if (replicas !== null) changed.replicationFactor = replicas.length;
      if (leader !== SAME_LEADER) changed.leaderEpoch++;
      if (leader >= 0) changed.lastLeader = leader;
    } else if (type === Type.config) {
      const { resourceType, resource, name, value } = read(configRecord);
      if (value === null) this.#settingsOf(resourceType, resource).delete(name);
      else this.#settingsOf(resourceType, resource).set(name, value);
      if (resourceType !== Resource.topic && resource !== "") this.others.add("settings of single brokers or groups");
    } else if (type === Type.acl) {
      const { id, ...acl } = read(aclRecord);
      this.acls.set(id, acl);
    } else if (type === Type.removeAcl) {
      this.acls.delete(read(removeAclRecord).id);
    } else if (otherTypes.has(type)) this.others.add(otherTypes.get(type)!);
  }

  #topic(topicId: string): KafkaTopic {
    const topic = this.topics.get(topicId);
    if (topic === undefined) throw new ImportError(`the metadata log changes topic ${topicId}, but never creates it`);
    return topic;
  }
}
