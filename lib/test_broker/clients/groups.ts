/** The groups that have members, in one form for all protocols, and whether those members are still there. */

import { nextSocketPoll, systemClock, until } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { Broker } from "../../broker/handlers/shared/served_broker.ts";
import { GROUP_SHARD_COUNT } from "../../cluster/membership/shard_layout.ts";
import type { GroupCoordinator } from "../../coordinator/groups/coordinator.ts";
import type { AnyGroup } from "../../coordinator/groups/group_types.ts";
import { parseTaskKey, TaskRole } from "../../coordinator/groups/streams/tasks.ts";
import { sourcesOf } from "../../coordinator/groups/streams/topology.ts";
import { CONSUMER_PROTOCOL_TYPE, readAssignment } from "../../protocol/messages/consumer_protocol.ts";
import type { Brokers } from "../brokers/brokers.ts";
import { waitFor } from "../waiting.ts";

export interface LiveMember {
  readonly memberId: string;
  readonly clientId: string;
  readonly sessionEndMs: number;
  readonly partitions: readonly TopicPartition[];
}

export interface LiveGroup {
  readonly groupId: string;
  readonly isShare: boolean;
  /** Whether each member has been sent its final assignment. */
  readonly isStable: boolean;
  /** Empty if they were all evicted, or have outlived a reset, and are expected to join again. */
  readonly members: readonly LiveMember[];
  readonly topics: readonly string[];
}

/** The signs of life of a member. */
interface Presence {
  /** Those of the connections that it has used. */
  signals: AbortSignal[];
  /** Until when it counts as connected, after the test has cut it off. */
  graceEndMs: number;
  /** How far the clock has skipped since it has gone. */
  skippedMs: number;
  readonly hasLeft?: true;
  readonly clientId?: string;
}

/** Longer than a client needs to reconnect and send a heartbeat. */
const GRACE_MS = 10_000;
/** Longer than a service needs to restart its consumer, as many do after an error. */
const RESTART_MS = 5000;
const FAILOVER_MS = 60_000;

export class Groups {
  /** By member ID. */
  readonly #presences = new Map<string, Presence>();
  /** The groups as they were when they lost their members. */
  readonly #expected = new Map<string, LiveGroup>();
  /** Until when a member that leaves may do so because of a failure. */
  #troubleEndMs = 0;

  constructor(private readonly brokers: () => Brokers) {}

  /** Notes a member's request. */
  heard(memberId: string, clientId: string, signal: AbortSignal): void {
    const { signals = [], graceEndMs = 0, hasLeft } = this.#presences.get(memberId) ?? {};
    if (signals.includes(signal)) return;
    // A member that was cut off may need several attempts until a connection lasts.
    const nowMs = systemClock.monotonicMs();
    this.#presences.set(memberId, {
      clientId,
      signals: [...signals.filter(isOpen), signal],
      graceEndMs: !hasLeft && nowMs < graceEndMs ? nowMs + GRACE_MS : 0,
      skippedMs: 0,
    });
  }

  /**
   * Notes a fetch, and returns whether a member with that client ID was cut off and is not back yet. It keeps up their
   * grace, since librdkafka can need half a minute to dial its coordinator again, and fetches on meanwhile.
   */
  heardFetch(clientId: string): boolean {
    const nowMs = systemClock.monotonicMs();
    const away = [...this.#presences.values()].filter((one) =>
      one.clientId === clientId && !one.hasLeft && nowMs < one.graceEndMs && !one.signals.some(isOpen)
    );
    for (const presence of away) presence.graceEndMs = nowMs + GRACE_MS;
    return away.length > 0;
  }

  /** Notes that the test has made something fail. */
  troubled(): void {
    this.#troubleEndMs = systemClock.monotonicMs() + GRACE_MS;
  }

  /** Must be called before members leave. After a failure, the last one is expected back for a while. */
  leaving(groupId: string, memberIds: readonly string[]): void {
    const nowMs = systemClock.monotonicMs();
    const graceEndMs = nowMs < this.#troubleEndMs ? nowMs + RESTART_MS : 0;
    const group = graceEndMs > 0 ? this.list().find((one) => one.groupId === groupId) : undefined;
    if (group?.members.length === 1) this.expect(group);
    for (const memberId of memberIds) {
      this.#presences.set(memberId, { signals: [], graceEndMs, skippedMs: 0, hasLeft: true });
    }
  }

  /** Stops expecting the members that have left. */
  endTest(): void {
    this.#troubleEndMs = 0;
    for (const presence of this.#presences.values()) if (presence.hasLeft) presence.graceEndMs = 0;
  }

  /** Must be called before the test disturbs connections, one or all. If they then close, their clients may live on. */
  cutOff(signal?: AbortSignal): void {
    this.troubled();
    for (const presence of this.#presences.values()) {
      const isMeant = presence.signals.some((one) => isOpen(one) && one === (signal ?? one));
      if (isMeant) presence.graceEndMs = systemClock.monotonicMs() + GRACE_MS;
    }
  }

  /** A member that has only begun to join has not named its ID yet. */
  isConnected({ memberId }: LiveMember): boolean {
    const presence = this.#presences.get(memberId);
    return presence === undefined || presence.signals.some(isOpen) || systemClock.monotonicMs() < presence.graceEndMs;
  }

  /** Returns why {@link list} is not complete, if it is not. */
  get unknown(): string[] {
    const all = this.brokers().all.map(({ groups }) => groups);
    const areKnown = all.every(({ availability }) => availability === ErrorCode.NONE) &&
      all.reduce((count, { owned }) => count + owned.size, 0) === GROUP_SHARD_COUNT;
    return areKnown ? [] : [all.length === 0 ? "no broker is running" : "a coordinator is moving"];
  }

  untilKnown(): Promise<void> {
    return waitFor("for the groups", FAILOVER_MS, () => this.unknown);
  }

  list(): LiveGroup[] {
    const live = this.brokers().all.flatMap((broker) =>
      [...broker.groups.owned.values()].filter(({ availability }) => availability === ErrorCode.NONE).flatMap((
        coordinator,
      ) =>
        coordinator.list().flatMap(({ groupId }) => {
          const group = coordinator.withMembers(groupId);
          return group ? viewOf(group, [...coordinator.topicsReadBy(groupId) ?? []], broker) : [];
        })
      )
    );
    for (const [groupId, { members }] of this.#expected) {
      const isBack = live.some((group) => group.groupId === groupId);
      if (isBack || !members.some((member) => this.isConnected(member))) this.#expected.delete(groupId);
    }
    return [...live, ...this.#expected.values().map((group) => ({ ...group, isStable: false, members: [] }))];
  }

  /** Returns the broker that coordinates a group, and its coordinator; undefined while that moves. */
  homeOf(groupId: string): { readonly broker: Broker; readonly coordinator: GroupCoordinator } | undefined {
    return this.brokers().all.map((broker) => ({ broker, coordinator: broker.groups.of(groupId) }))
      .find(({ coordinator }) => coordinator.availability === ErrorCode.NONE);
  }

  /** Lets a group count as having members until these have joined it again, or have gone. */
  expect(group: LiveGroup): void {
    this.#expected.set(group.groupId, group);
  }

  async evict(group: LiveGroup, members: readonly LiveMember[]): Promise<void> {
    const coordinator = this.homeOf(group.groupId)?.coordinator;
    const evictions = members.map(({ memberId }) => coordinator?.evict(group.groupId, memberId));
    if (members.length > 0 && members.length === group.members.length) this.expect(group);
    await Promise.all(evictions);
  }

  /** A client that has just ended may not have been noticed yet. */
  async noticeClosings(): Promise<void> {
    if (this.#presences.size > 0) await nextSocketPoll();
  }

  /** Evicts the members that have closed their connections, if their sessions end within `ms`. */
  async evictGone(ms: number): Promise<void> {
    await this.noticeClosings();
    const isDue = ({ memberId, sessionEndMs }: LiveMember) => {
      const { signals, skippedMs } = this.#presences.get(memberId) ?? { skippedMs: 0 };
      return signals?.some(isOpen) === false && sessionEndMs <= systemClock.monotonicMs() + skippedMs + ms;
    };
    // Only time tells whether a member that was cut off is still there.
    const isInDoubt = () =>
      this.list().some(({ members }) => members.some((one) => isDue(one) && this.isConnected(one)));
    await until(systemClock, () => !isInDoubt(), { intervalMs: 10 });
    const groups = this.list();
    await Promise.all(groups.map((group) => this.evict(group, group.members.filter(isDue))));
    for (const presence of this.#presences.values()) if (!presence.signals.some(isOpen)) presence.skippedMs += ms;
    if (this.unknown.length > 0) return;
    const known = new Set(
      [...groups, ...this.#expected.values()].flatMap(({ members }) => members.map((one) => one.memberId)),
    );
    for (const memberId of this.#presences.keys()) if (!known.has(memberId)) this.#presences.delete(memberId);
  }
}

function isOpen(signal: AbortSignal): boolean {
  return !signal.aborted;
}

function viewOf(group: AnyGroup, topics: readonly string[], broker: Broker): LiveGroup {
  const common = { groupId: group.groupId, isShare: group.type === "share", topics };
  if (group.type === "classic") {
    const members = [...group.members.values()];
    const isConsumer = group.protocolType === CONSUMER_PROTOCOL_TYPE;
    return {
      ...common,
      isStable: group.state === "Stable" && !members.some(({ owesSync }) => owesSync),
      members: members.map(({ memberId, metadata: { clientId }, sessionEndMs, assignment }) => {
        const partitions = (isConsumer && readAssignment(assignment) || [])
          .flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })));
        return { memberId, clientId, sessionEndMs, partitions };
      }),
    };
  }
  const topicsUnder = (key: string): string[] => {
    if (group.type !== "streams") return [broker.topics.getById(key)?.name ?? []].flat();
    const { role, subtopologyId } = parseTaskKey(key);
    const subtopology = group.configured.subtopologies.get(subtopologyId);
    return role === TaskRole.active && subtopology ? sourcesOf(subtopology) : [];
  };
  const members = [...group.members.values()].map(({ memberId, metadata: { clientId }, sessionEndMs, current }) => {
    const partitions = [...current.assigned].flatMap(([key, indexes]) =>
      topicsUnder(key).flatMap((topic) => Array.from(indexes, (partition) => ({ topic, partition })))
    );
    return { memberId, clientId, sessionEndMs, partitions };
  });
  return { ...common, isStable: group.phase === "Stable", members };
}
