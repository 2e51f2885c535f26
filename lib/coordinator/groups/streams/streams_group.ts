/**
 * A streams group (KIP-1071): the threads of a Kafka Streams application, with its topology. They are assigned tasks,
 * and none while a topic is missing or has the wrong size.
 *
 * Invariants:
 * - a task is active in at most one member;
 * - within a process, at most one member has a task, in any role, because they would share the folder of its state;
 * - the topology is that of the first member. Whether it is ready follows from the topics, and is not stored.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { streamsGroupHeartbeatResponse } from "../../../protocol/messages/streams_group_heartbeat.ts";
import { streamsGroupTopologyDescriptionUpdateRequest } from "../../../protocol/messages/streams_group_topology_description_update.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { GroupMembership, type GroupPhase, type MembershipSettings } from "../membership/group_membership.ts";
import { handleHeartbeat, type HeartbeatContext } from "../membership/heartbeat.ts";
import {
  type CurrentAssignment,
  INITIAL_ASSIGNMENT,
  JOINING_EPOCH,
  Member,
  memoryOfTexts,
} from "../membership/member.ts";
import { type GroupRefusal, type HeartbeatReply, invalidRequest, unknownMember } from "../membership/replies.ts";
import { intersection, samePartitions, type TopicPartitions, union, without } from "../membership/topic_partitions.ts";
import { fingerprintOf } from "../membership/topic_view.ts";
import { assignTasks } from "./sticky_assignor.ts";
import { type StreamsHeartbeat, type StreamsMetadata, streamsMetadataAfter } from "./streams_heartbeat.ts";
import { asStandby, listTasks, parseTaskKey, taskKey, type TaskOffsets, TaskRole } from "./tasks.ts";
import {
  type ConfiguredTopology,
  configureTopology,
  type InternalTopic,
  sameTopology,
  sourcesOf,
  streamsStatus,
  topicsOfTopology,
  type Topology,
} from "./topology.ts";

export interface StreamsSettings extends MembershipSettings {
  /** Whether the streams protocol is enabled. */
  readonly isServed: boolean;
  /** How long an empty group waits for further members. */
  readonly initialDelayMs: number;
  readonly standbyReplicas: number;
  /** The keys of the client tags in which the copies of a task should differ. */
  readonly rackAwareTags: readonly string[];
}

export interface StreamsReply extends HeartbeatReply {
  /** The fields of the response that only streams groups have. Absent for errors and for members that leave. */
  readonly details?: Pick<
    InputOf<typeof streamsGroupHeartbeatResponse>,
    "status" | "endpointInformationEpoch" | "partitionsByUserEndpoint" | "topologyDescriptionRequired"
  >;
  /** The internal topics that the caller should create. */
  readonly missing?: readonly InternalTopic[];
}

export type DescriptionUpdate = ValueOf<typeof streamsGroupTopologyDescriptionUpdateRequest>;
type StreamsMember = Member<StreamsMetadata>;
type Progress = Readonly<Record<"taskOffsets" | "taskEndOffsets", TaskOffsets>>;

const NO_PROGRESS: Progress = { taskOffsets: [], taskEndOffsets: [] };
/** How long a member has to send the description of the topology, before another one is asked. */
const DESCRIPTION_WAIT_MS = 30_000;

/** One streams group. */
export class StreamsGroup extends GroupMembership<StreamsMetadata> {
  readonly type = "streams";
  topology: Topology | null = null;
  /** The graph of processors, for tools (KIP-1331). */
  description: DescriptionUpdate["topologyDescription"] | null = null;
  /** Counts the changes of which endpoint has which tasks. */
  endpointEpoch = 0;
  /** The settings as of the group epoch. */
  standbyReplicas = 0;
  rackAwareTags: readonly string[] = [];
  /** The topology as of the last heartbeat. */
  configured: ConfiguredTopology = { obstacle: null, subtopologies: new Map(), missing: [] };
  #configuredFor = { version: -1, fingerprint: -1 };
  /** By consumed topic: the key of the active tasks that read it. */
  #keys = new Map<string, string>();
  /** What members have reported. That changes all the time, and is not stored. */
  readonly #progress = new Map<string, Progress>();
  #progressBytes = 0;
  #delayEndMs = -Infinity;
  #descriptionDueMs = -Infinity;
  /** The member that has asked all to shut down. Its request lasts until the group is empty. */
  #shutdownBy: string | null = null;

  override get phase(): GroupPhase {
    return this.isIdle || (this.configured.obstacle === null && this.#hasSameTopics) ? super.phase : "NotReady";
  }

  override get bytes(): number {
    return super.bytes + memoryOfValue(this.topology) + memoryOfValue(this.description) + this.#progressBytes;
  }

  /** Returns by how many bytes a heartbeat would grow the group. */
  growthByHeartbeat(heartbeat: StreamsHeartbeat): number {
    const { memberId, topology } = heartbeat;
    const before = this.members.get(memberId)?.metadata;
    if (before === undefined && topology === null) return 0;
    return this.growthBy(memberId, streamsMetadataAfter(before, heartbeat)) +
      (this.topology ? 0 : memoryOfValue(topology)) +
      memoryOfProgress(this.#progressAfter(heartbeat)) - memoryOfProgress(this.progressOf(memberId));
  }

  /** Handles a heartbeat that has passed `streamsHeartbeatProblem`. */
  heartbeat(heartbeat: StreamsHeartbeat, context: HeartbeatContext<StreamsSettings>): StreamsReply {
    const { settings, nowMs } = context;
    const { assigned } = this.members.get(heartbeat.memberId)?.current ?? INITIAL_ASSIGNMENT;
    const reply = handleHeartbeat(this, heartbeat, {
      // A response can be lost without a change of the epoch. The member then reports other tasks than it was given.
      isFull: heartbeat.owned !== null && !samePartitions(heartbeat.owned, assigned),
      metadataAfter: (before) => streamsMetadataAfter(before, heartbeat),
      problem: () => this.#problemOf(heartbeat),
      accept: () => {
        if (this.isIdle) this.#delayEndMs = nowMs + settings.initialDelayMs;
        if (this.topology === null) this.changes.fields.add("topology");
        this.topology ??= heartbeat.topology;
        this.#setProgress(heartbeat.memberId, this.#progressAfter(heartbeat));
      },
    }, context);
    const isRefused = reply.errorCode !== ErrorCode.NONE;
    const leaves = heartbeat.memberEpoch < 0;
    // A member that leaves after a fatal error may have been removed already.
    if (heartbeat.shutdownApplication && (leaves || !isRefused) && !this.isIdle) {
      this.#shutdownBy ??= heartbeat.memberId;
    }
    if (isRefused || leaves) return reply;

    const { metadata } = this.members.get(heartbeat.memberId)!;
    const asksForDescription = heartbeat.apiVersion >= 1 && this.description === null &&
      nowMs >= this.#descriptionDueMs &&
      metadata.topologyEpoch === this.topology?.epoch;
    if (asksForDescription) this.#descriptionDueMs = nowMs + DESCRIPTION_WAIT_MS;
    // A joining member's endpoint epoch may be that of a deleted group.
    const knowsEndpoints = heartbeat.endpointInformationEpoch === this.endpointEpoch &&
      (heartbeat.memberEpoch !== JOINING_EPOCH || this.endpointEpoch === 0);
    const details = {
      status: [...this.#statusOf(metadata, heartbeat.apiVersion, context)],
      endpointInformationEpoch: this.endpointEpoch,
      partitionsByUserEndpoint: knowsEndpoints ? null : this.#endpoints(),
      topologyDescriptionRequired: asksForDescription,
    };
    // Topics are created with the member's rights, so they must be those of the member's own topology.
    return {
      ...reply,
      details,
      missing: metadata.topologyEpoch === this.topology?.epoch ? this.configured.missing : [],
    };
  }

  /** Keeps a member's description of the topology, or returns why not. */
  setDescription({ memberId, topologyEpoch, topologyDescription }: DescriptionUpdate): GroupRefusal | null {
    if (!this.members.has(memberId)) return unknownMember(memberId, this.groupId);
    if (topologyEpoch !== this.topology?.epoch) {
      return invalidRequest(`The topology does not have the epoch ${topologyEpoch}.`);
    }
    this.description = topologyDescription;
    this.changes.fields.add("description");
    return null;
  }

  /** Returns the changelog offsets that a member has reported last. */
  progressOf(memberId: string): Progress {
    return this.#progress.get(memberId) ?? NO_PROGRESS;
  }

  consumedTopics(): Set<string> {
    return new Set(this.isIdle ? [] : this.#keys.keys());
  }

  override enter(member: StreamsMember): void {
    super.enter(member);
    this.raiseEpoch();
  }

  override update(member: StreamsMember, metadata: StreamsMetadata): boolean {
    const before = member.metadata;
    if (!super.update(member, metadata)) return false;
    // A static member may return from another address without a rebalance.
    const matters = (["topologyEpoch", "rackId", "processId", "clientTags"] as const).some((key) =>
      before[key] !== metadata[key]
    );
    if (matters || metadata.instanceId === null) this.raiseEpoch();
    return true;
  }

  override remove(member: StreamsMember, wallMs: number): void {
    super.remove(member, wallMs);
    if (!this.isIdle) return;
    this.#shutdownBy = null;
    this.changes.unsubscribed.push([...this.#keys.keys()]);
  }

  override setCurrent(member: StreamsMember, current: CurrentAssignment): void {
    if (!samePartitions(member.current.assigned, current.assigned)) this.#endpointChanged(member);
    super.setCurrent(member, current);
  }

  /** A task changes its role in one step, because a member that closes a task loses the state that it has in memory. */
  override reconcile(member: StreamsMember, owned: TopicPartitions | null): void {
    const { current: before, target } = member;
    super.reconcile(member, owned, union(target, intersection(asStandby(target), before.assigned)));
    const { current } = member;
    if (current === before) return;
    const demoted = intersection(asStandby(current.revoking), target);
    this.setCurrent(member, {
      ...current,
      assigned: union(without(current.assigned, asStandby(current.assigned)), demoted),
    });
  }

  override restored(): void {
    this.#configure();
    super.restored();
  }

  protected claimsOf({ processId }: StreamsMetadata, key: string): readonly string[] {
    const { role, subtopologyId } = parseTaskKey(key);
    const stateFolder = JSON.stringify([processId, subtopologyId]);
    return role === TaskRole.active ? [key, stateFolder] : [stateFolder];
  }

  protected memoryOf({ processId, userEndpoint, clientTags }: StreamsMetadata): number {
    return memoryOfValue([processId, userEndpoint, clientTags]);
  }

  protected noticeChanges({ standbyReplicas, rackAwareTags }: StreamsSettings): void {
    this.#configure();
    if (
      this.#hasSameTopics && standbyReplicas === this.standbyReplicas &&
      rackAwareTags.join() === this.rackAwareTags.join()
    ) return;
    this.isUrgent = true;
    this.fingerprint = this.currentFingerprint();
    this.standbyReplicas = standbyReplicas;
    this.rackAwareTags = rackAwareTags;
    this.raiseEpoch();
  }

  protected assign({ standbyReplicas, rackAwareTags }: StreamsSettings): ReadonlyMap<string, TopicPartitions> {
    const threads = Array.from(this.members.values(), ({ memberId, metadata, target }) => ({
      memberId,
      target,
      processId: metadata.processId,
      tags: tagValues(metadata, rackAwareTags),
      taskOffsets: this.progressOf(memberId).taskOffsets,
    }));
    const subtopologies = Array.from(
      this.configured.subtopologies.values(),
      ({ subtopologyId, taskCount, stateChangelogTopics }) => ({
        subtopologyId,
        taskCount,
        isStateful: stateChangelogTopics.length > 0,
      }),
    );
    return assignTasks(threads, subtopologies, standbyReplicas);
  }

  protected isComplete(targets: TopicPartitions): boolean {
    // With other topics, the next heartbeat bumps the epoch anyway.
    return this.isIdle || !this.#hasSameTopics ||
      this.configured.subtopologies.entries().every(([id, { taskCount }]) =>
        targets.get(taskKey(TaskRole.active, id))?.size === taskCount
      );
  }

  protected override keyOf(topic: string): string | undefined {
    return this.#keys.get(topic);
  }

  protected override currentFingerprint(): number {
    return this.#configuredFor.fingerprint;
  }

  protected override isEarly(settings: MembershipSettings, nowMs: number): boolean {
    return nowMs < this.#delayEndMs || super.isEarly(settings, nowMs);
  }

  protected override count(member: StreamsMember, step: 1 | -1): void {
    super.count(member, step);
    this.#endpointChanged(member);
  }

  protected override takeOut(member: StreamsMember): void {
    super.takeOut(member);
    this.#setProgress(member.memberId, NO_PROGRESS);
    this.#progress.delete(member.memberId);
  }

  /** Whether the topics are as they were when the group epoch was last bumped. */
  get #hasSameTopics(): boolean {
    return this.currentFingerprint() === this.fingerprint;
  }

  /** Fits the topology to the topics, if those have changed. */
  #configure(): void {
    const { topology, topics } = this;
    if (topology === null || topics.version === this.#configuredFor.version) return;
    const fingerprint = fingerprintOf(topicsOfTopology(topology), topics);
    if (fingerprint !== this.#configuredFor.fingerprint) {
      this.configured = configureTopology(topology, topics);
      this.#keys = new Map(
        topology.subtopologies.flatMap((one) =>
          sourcesOf(one).map((name) => [name, taskKey(TaskRole.active, one.subtopologyId)])
        ),
      );
    }
    this.#configuredFor = { version: topics.version, fingerprint };
  }

  #problemOf({ topology, owned, memberId }: StreamsHeartbeat): GroupRefusal | null {
    if (topology && this.topology && topology.epoch >= this.topology.epoch && !sameTopology(topology, this.topology)) {
      return invalidRequest("The group has another topology. Delete the group, or use another application.id.");
    }
    this.#configure();
    const { obstacle, subtopologies } = this.configured;
    if (obstacle !== null || owned === null) return null;
    // A member may still have tasks of a topic that was replaced by a smaller one.
    const { assigned, revoking } = this.members.get(memberId)?.current ?? INITIAL_ASSIGNMENT;
    const exist = without(owned, union(assigned, revoking)).entries().every(([key, partitions]) => {
      const taskCount = subtopologies.get(parseTaskKey(key).subtopologyId)?.taskCount ?? 0;
      return partitions.values().every((partition) => partition >= 0 && partition < taskCount);
    });
    return exist ? null : invalidRequest("The member reports a task that the topology does not have.");
  }

  *#statusOf(metadata: StreamsMetadata, apiVersion: number, { settings, nowMs }: HeartbeatContext<StreamsSettings>) {
    if (metadata.topologyEpoch < (this.topology?.epoch ?? 0)) {
      yield streamsStatus("STALE_TOPOLOGY", "The group has a later topology");
    }
    if (nowMs < this.#delayEndMs || this.epoch > this.targetEpoch) {
      yield streamsStatus("ASSIGNMENT_DELAYED", "The group is waiting for further members");
    }
    if (this.configured.obstacle !== null) yield this.configured.obstacle;
    if (this.#shutdownBy !== null) {
      yield streamsStatus("SHUTDOWN_APPLICATION", `Member ${this.#shutdownBy} has asked the application to shut down`);
    }
    if (apiVersion >= 1 && tagValues(metadata, settings.rackAwareTags).includes(undefined)) {
      yield streamsStatus(
        "MISSING_CLIENT_TAGS",
        `Standby tasks are placed by these client tags: ${settings.rackAwareTags}`,
      );
    }
  }

  /** Returns which partitions each endpoint has the state of, for interactive queries. */
  #endpoints() {
    const partitionsOf = ({ subtopologyId, partitions }: { subtopologyId: string; partitions: number[] }) => {
      const subtopology = this.configured.subtopologies.get(subtopologyId);
      return (subtopology ? sourcesOf(subtopology) : []).map((topic) => {
        const count = this.topics.byName(topic)?.partitionCount ?? 0;
        return { topic, partitions: partitions.filter((partition) => partition < count) };
      }).filter(({ partitions }) => partitions.length > 0);
    };
    return [...this.members.values()].flatMap(({ metadata: { userEndpoint }, current }) => {
      if (userEndpoint === null) return [];
      const { activeTasks, standbyTasks } = listTasks(current.assigned);
      return {
        userEndpoint,
        activePartitions: activeTasks.flatMap(partitionsOf),
        standbyPartitions: standbyTasks.flatMap(partitionsOf),
      };
    });
  }

  #endpointChanged({ metadata }: StreamsMember): void {
    if (metadata.userEndpoint === null) return;
    this.endpointEpoch++;
    this.changes.group = true;
  }

  #progressAfter({ memberId, taskOffsets, taskEndOffsets }: StreamsHeartbeat): Progress {
    const before = this.progressOf(memberId);
    return { taskOffsets: taskOffsets ?? before.taskOffsets, taskEndOffsets: taskEndOffsets ?? before.taskEndOffsets };
  }

  #setProgress(memberId: string, progress: Progress): void {
    this.#progressBytes += memoryOfProgress(progress) - memoryOfProgress(this.progressOf(memberId));
    this.#progress.set(memberId, progress);
  }
}

function tagValues({ clientTags }: StreamsMetadata, keys: readonly string[]): (string | undefined)[] {
  return keys.map((wanted) => clientTags.findLast(({ key }) => key === wanted)?.value);
}

const measured = new WeakMap<object, number>();

/** Returns the approximate memory of an immutable part of a request, with its copy in the journal. */
export function memoryOfValue(value: object | null): number {
  const measure = (part: unknown): number =>
    typeof part === "string"
      ? memoryOfTexts([part])
      : Object.values(part ?? 0).reduce((sum: number, one) => sum + measure(one), 32);
  if (value === null) return 0;
  if (!measured.has(value)) measured.set(value, measure(value));
  return measured.get(value)!;
}

function memoryOfProgress({ taskOffsets, taskEndOffsets }: Progress): number {
  return memoryOfValue(taskOffsets) + memoryOfValue(taskEndOffsets);
}
