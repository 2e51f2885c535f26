/** Topologies, and threads of a Kafka Streams application in a {@link GroupWorld}. */

import { NO_PARTITIONS, type TopicPartitions } from "../../../lib/coordinator/groups/membership/topic_partitions.ts";
import type { StreamsReply } from "../../../lib/coordinator/groups/streams/streams_group.ts";
import type { StreamsHeartbeat } from "../../../lib/coordinator/groups/streams/streams_heartbeat.ts";
import { listTasks } from "../../../lib/coordinator/groups/streams/tasks.ts";
import type { InternalTopic, Subtopology, Topology } from "../../../lib/coordinator/groups/streams/topology.ts";
import { SILENT } from "./consumer_group_world.ts";
import { GroupWorld } from "./group_world.ts";

export function internalTopic(name: string, partitions = 0): InternalTopic {
  return { name, partitions, replicationFactor: 0, topicConfigs: [] };
}

/** Numbers the subtopologies from 0. */
export function topologyOf(...parts: Partial<Subtopology>[]): Topology {
  const empty = {
    sourceTopics: [],
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
  };
  return { epoch: 0, subtopologies: parts.map((part, at) => ({ subtopologyId: `${at}`, ...empty, ...part })) };
}

/** A topology with the source topic `t`, and the changelog topic `log`. */
export const STATEFUL = topologyOf({ sourceTopics: ["t"], stateChangelogTopics: [internalTopic("log")] });

/** The fields of a StreamsGroupHeartbeat with which a member joins. */
export const JOINING_THREAD = {
  memberId: "m",
  rebalanceTimeoutMs: 60_000,
  topology: STATEFUL,
  ...listTasks(NO_PARTITIONS),
};

/** Lists tasks with their roles, such as `a0_1` and `s0_2`. */
export function taskNames(tasks: TopicPartitions): string[] {
  return [...tasks].flatMap(([key, partitions]) => Array.from(partitions, (partition) => `${key}_${partition}`)).sort();
}

/** A member of the streams group `g` that adopts every assignment it receives. */
export class ToyThread {
  epoch = 0;
  owned = NO_PARTITIONS;

  constructor(readonly world: GroupWorld, readonly memberId: string, readonly processId = memberId) {}

  /** Sends a heartbeat, without acting on the response. */
  async send(said: Partial<StreamsHeartbeat> = {}): Promise<StreamsReply> {
    const { memberId, processId, owned } = this;
    const { memberEpoch = this.epoch } = said;
    const reply = this.world.groups.streamsHeartbeat({
      ...SILENT,
      groupId: "g",
      apiVersion: 1,
      endpointInformationEpoch: 0,
      shutdownApplication: false,
      topology: null,
      userEndpoint: null,
      clientTags: null,
      taskOffsets: null,
      taskEndOffsets: null,
      ...listTasks(owned),
      ...memberEpoch === 0 && JOINING_THREAD,
      memberId,
      processId,
      memberEpoch,
      owned,
      ...said,
    });
    await this.world.settle();
    return await reply;
  }

  /** Sends a heartbeat, and returns the tasks that the member then has. After an error it has none, and will rejoin. */
  async beat(said: Partial<StreamsHeartbeat> = {}): Promise<string> {
    const { memberEpoch, assignment } = await this.send(said);
    this.epoch = Math.max(0, memberEpoch);
    this.owned = this.epoch === 0 ? NO_PARTITIONS : assignment ?? this.owned;
    return taskNames(this.owned).join(" ");
  }
}
