/**
 * A consumer-protocol group (KIP-848), in which each partition has one owner. Requests of classic members go through
 * {@link ClassicProtocolAdapter}.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { memoryOfClassic } from "../classic/classic_members.ts";
import type { Assignor } from "../membership/assignor.ts";
import type { MembershipSettings } from "../membership/group_membership.ts";
import { clientMetadataAfter, handleHeartbeat, type HeartbeatContext } from "../membership/heartbeat.ts";
import { JOINING_EPOCH } from "../membership/member.ts";
import type { HeartbeatReply } from "../membership/replies.ts";
import { SubscribingGroup, topicNamesAfter } from "../membership/subscribing_group.ts";
import { PartitionsBuilder } from "../membership/topic_partitions.ts";
import type { TopicView } from "../membership/topic_view.ts";
import { assignByRange } from "./assignors/range.ts";
import { assignUniformly } from "./assignors/uniform.ts";
import { ClassicProtocolAdapter } from "./classic_protocol_adapter.ts";
import { type ConsumerHeartbeat, regexProblem } from "./consumer_heartbeat.ts";
import type { ConsumerMember, ConsumerMetadata } from "./consumer_member.ts";

/** Assignors by the names that members may ask for. */
const assignors: ReadonlyMap<string, Assignor> = new Map([["uniform", assignUniformly], ["range", assignByRange]]);

/** One consumer-protocol group. */
export class ConsumerGroup extends SubscribingGroup<ConsumerMetadata> {
  readonly type = "consumer";
  readonly classicMembers: ClassicProtocolAdapter;
  /** How many members speak the classic protocol. */
  classicCount = 0;
  /** The preferred assignor before the current heartbeat, if that changes a vote. */
  #formerAssignor: string | null = null;

  /** @param newMemberId returns an id for a member that has none */
  constructor(groupId: string, topics: TopicView, wallMs: number, readonly newMemberId: () => string) {
    super(groupId, topics, wallMs);
    this.classicMembers = new ClassicProtocolAdapter(this, newMemberId);
  }

  /** Returns by how many bytes a heartbeat would grow the group. */
  growthByHeartbeat(heartbeat: ConsumerHeartbeat): number {
    return this.growthBy(heartbeat.memberId, metadataAfter(this.members.get(heartbeat.memberId)?.metadata, heartbeat));
  }

  /** Handles a heartbeat that has passed `heartbeatProblem`. */
  heartbeat(heartbeat: ConsumerHeartbeat, context: HeartbeatContext): HeartbeatReply {
    const { memberId, memberEpoch, rebalanceTimeoutMs, topicNames, regex, owned } = heartbeat;
    const joins = memberEpoch === JOINING_EPOCH;
    return handleHeartbeat(
      this,
      joins && memberId === "" ? { ...heartbeat, memberId: this.newMemberId() } : heartbeat,
      {
        isFull: rebalanceTimeoutMs !== -1 && (topicNames !== null || regex !== null) && owned !== null,
        metadataAfter: (before) => metadataAfter(before, heartbeat),
        problem: (before) => joins || regex === before?.regex ? null : regexProblem(regex),
        accept: (before) => {
          if (heartbeat.assignor === null || heartbeat.assignor === before?.assignor) return;
          this.#formerAssignor = this.preferredAssignor(context.settings);
        },
        // A static classic member is being restarted with the consumer protocol.
        isReplaceable: ({ classic }) => classic !== null,
      },
      context,
    );
  }

  /** Finishes an upgrade. The members' assignments remain the target if they are final and cover all partitions. */
  inherit(isFinal: boolean): void {
    this.fingerprint = this.currentFingerprint();
    const targets = this.members.values().reduce((all, { target }) => all.addAll(target), new PartitionsBuilder());
    if (!isFinal || !this.isComplete(targets.build())) this.raiseEpoch();
    this.markAll();
  }

  /** Returns the assignor that most members request. */
  preferredAssignor(settings: MembershipSettings): string {
    const votes = new Map<string, number>();
    let best = settings.assignors[0] ?? "uniform";
    for (const { metadata: { assignor } } of this.members.values()) {
      if (assignor === null || !assignors.has(assignor)) continue;
      const count = (votes.get(assignor) ?? 0) + 1;
      votes.set(assignor, count);
      if (count > (votes.get(best) ?? 0)) best = assignor;
    }
    return best;
  }

  override renew(member: ConsumerMember, sessionTimeoutMs: number, nowMs: number): void {
    super.renew(member, member.metadata.classic?.sessionTimeoutMs ?? sessionTimeoutMs, nowMs);
  }

  override offsetsProblem(memberId: string, generationOrEpoch: number, knowsEpochs: boolean): ErrorCode {
    const member = this.members.get(memberId);
    if (!member?.metadata.classic) return super.offsetsProblem(memberId, generationOrEpoch, knowsEpochs);
    return generationOrEpoch === member.current.epoch ? ErrorCode.NONE : ErrorCode.ILLEGAL_GENERATION;
  }

  protected override noticeChanges(settings: MembershipSettings): void {
    if (this.#formerAssignor !== null && this.#formerAssignor !== this.preferredAssignor(settings)) this.raiseEpoch();
    this.#formerAssignor = null;
    super.noticeChanges(settings);
  }

  protected claimsOf(_: ConsumerMetadata, topicId: string): readonly string[] {
    return [topicId];
  }

  protected assignorOf(settings: MembershipSettings): Assignor {
    return assignors.get(this.preferredAssignor(settings)) ?? assignUniformly;
  }

  protected override memoryOf(metadata: ConsumerMetadata): number {
    return super.memoryOf(metadata) + (metadata.classic ? memoryOfClassic({ ...metadata, ...metadata.classic }) : 0);
  }

  protected override count(member: ConsumerMember, step: 1 | -1): void {
    super.count(member, step);
    if (member.metadata.classic !== null) this.classicCount += step;
  }
}

/** Returns the member's metadata after applying this heartbeat. */
function metadataAfter(before: ConsumerMetadata | undefined, heartbeat: ConsumerHeartbeat): ConsumerMetadata {
  const regex = (heartbeat.regex ?? before?.regex) || null;
  return {
    ...clientMetadataAfter(before, heartbeat),
    topicNames: topicNamesAfter(before?.topicNames ?? [], heartbeat.topicNames),
    regex,
    ...regex !== null && heartbeat.user !== undefined && { user: heartbeat.user },
    assignor: heartbeat.assignor ?? before?.assignor ?? null,
    classic: null,
  };
}
