/**
 * The coordinator's part in the offsets of share groups. Those are kept by the leaders of partitions; the coordinator knows
 * in which topics, and that a group has no members while they are changed.
 */

import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { type TopicPartition } from "../../base/topic_partition.ts";
import { type GroupEntry, GroupRegistry } from "./group_registry.ts";
import { memoryOfTexts } from "./membership/member.ts";
import { type InitialPartitions, ShareGroup } from "./share/share_group.ts";

/** A group from which {@link ShareTopics.whileEmpty} keeps members out. */
export interface EmptyShareGroup {
  readonly topics: ReadonlySet<string>;
  /**
   * Stores the group's topics durably. As in Kafka, the partitions of a topic that joins the group this way are treated
   * like partitions added later: without an offset, they are read from the start.
   * @param initial the partitions that are to start at `share.auto.offset.reset` instead
   */
  setTopics(topics: ReadonlySet<string>, initial?: readonly TopicPartition[]): Promise<void>;
}

export class ShareTopics {
  constructor(private readonly registry: GroupRegistry, private readonly newGroup: (groupId: string) => ShareGroup) {}

  /** Returns the topics in which a share group may have state; undefined for any other ID. */
  of(groupId: string): readonly string[] | undefined {
    const group = this.registry.get(groupId)?.group;
    return group?.type === "share" ? group.usedTopics : undefined;
  }

  /** Returns NONE if the group may get state in this topic, and the initial partitions if they are known. */
  verify(groupId: string, topic: string): { errorCode: ErrorCode; initialPartitions: InitialPartitions[] } {
    const group = this.registry.get(groupId)?.group;
    const isUsed = group?.type === "share" && !group.isResetting && group.usedTopics.includes(topic);
    return {
      errorCode: this.registry.availability || (isUsed ? ErrorCode.NONE : ErrorCode.GROUP_ID_NOT_FOUND),
      initialPartitions: isUsed ? group.initialPartitions.filter(({ name }) => name === topic) : [],
    };
  }

  /** Records that a restored topic has brought a group's state along, and brings a deleted group back. Durable at the end. */
  async adopt(groupId: string, topic: string): Promise<ErrorCode> {
    const { registry } = this;
    if (registry.writability !== ErrorCode.NONE) return registry.writability;
    if (registry.get(groupId) === undefined) registry.getOrCreate(groupId).group = this.newGroup(groupId);
    const entry = registry.getOrCreate(groupId);
    const { group } = entry;
    if (group.type !== "share") return ErrorCode.NONE;
    if (group.isResetting) return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
    return await this.#save(entry, () => group.use(new Set(group.usedTopics).add(topic)));
  }

  /** Runs `change` for a share group without members, and lets none join meanwhile. @throws {KafkaError} */
  async whileEmpty<T>(
    groupId: string,
    { creates }: { creates: boolean },
    change: (group: EmptyShareGroup) => Promise<T>,
  ): Promise<T> {
    const { registry } = this;
    const errorCode = groupId === "" ? ErrorCode.INVALID_GROUP_ID : registry.writability;
    if (errorCode !== ErrorCode.NONE) throw new KafkaError(errorCode);
    if (creates && registry.get(groupId) === undefined) {
      this.#admit(undefined, [groupId]);
      registry.getOrCreate(groupId).group = this.newGroup(groupId);
    }
    const entry = registry.get(groupId);
    const group = entry?.group;
    if (!entry || group?.type !== "share") {
      throw new KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, "There is no such share group.");
    }
    if (!group.isIdle) throw new KafkaError(ErrorCode.NON_EMPTY_GROUP, "The group has members.");
    if (group.isResetting) throw new KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS);
    const setTopics: EmptyShareGroup["setTopics"] = async (topics, initial = []) => {
      this.#admit(entry, [...topics.difference(new Set(group.usedTopics))]);
      const outcome = registry.writability ||
        await this.#save(entry, () => {
          group.use(topics, () => 0);
          group.includeAsInitial(initial);
        });
      if (outcome) throw new KafkaError(outcome);
    };
    group.isResetting = true;
    return await change({ topics: new Set(group.usedTopics), setTopics }).finally(() => {
      group.isResetting = false;
      registry.resized(groupId);
    });
  }

  async #save(entry: GroupEntry, change: () => void): Promise<ErrorCode> {
    return await this.registry.runSaved<ErrorCode | void>(entry, change, ErrorCode.COORDINATOR_NOT_AVAILABLE) ??
      ErrorCode.NONE;
  }

  #admit(entry: object | undefined, texts: readonly string[]): void {
    if (this.registry.memory.admits(entry, memoryOfTexts(texts))) return;
    throw new KafkaError(ErrorCode.GROUP_MAX_SIZE_REACHED, "The client has reached its memory limit on this broker.");
  }
}
