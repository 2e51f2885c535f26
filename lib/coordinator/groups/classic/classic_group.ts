/**
 * A classic-protocol group: its members, generation and pending requests. Pure: the time is passed to each call;
 * responses and saves go through {@link GroupEffects}.
 *
 *     Empty → PreparingRebalance (members join) → CompletingRebalance (the leader assigns) → Stable
 *
 * Invariants:
 * - a generation has one protocol and one leader, and its assignment is sent only once it is durable;
 * - the join phase (a "round") ends when every member has joined or on timeout. Members that did not join are removed,
 *   except static members, which stay until their session expires;
 * - members that have not synced within the rebalance timeout are removed, and a new rebalance starts;
 * - a member's removal or replacement is saved at once, also during a rebalance. Otherwise the next coordinator would
 *   wait a whole session timeout for a member that is gone;
 * - a pending JoinGroup or SyncGroup gets exactly one response, even if its member is removed. A waiting member counts
 *   as alive: its session restarts with the response;
 * - the total size of member metadata and of assignments is bounded, regardless of the number of members;
 * - `wakeMs` is never later than the next deadline.
 */

import { limitReached } from "../../../base/client.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { ClassicMembers } from "./classic_members.ts";
import type {
  GroupEffects,
  GroupLimits,
  GroupState,
  JoinRequest,
  LeavingMember,
  SyncRequest,
} from "./classic_requests.ts";
import { ClassicResponder, joinReplyFor } from "./classic_responder.ts";
import { GroupMember, type MemberMetadata, type MemberProtocol, NO_BYTES } from "./group_member.ts";
import { InitialDelay } from "./initial_delay.ts";
import { type JoinReply, refusedJoin, refusedSync, type SyncReply } from "./replies.ts";
import { ReservedMemberIds } from "./reserved_member_ids.ts";

/** Limit on a group's total member metadata and, separately, on its total assignment size. */
const MAX_GROUP_BYTES = 64 * 1024 * 1024;

/** Without an initial delay, the first round still waits this long for members that have just been given their ids. */
const RESERVED_IDS_WAIT_MS = 500;

/** The state machine of one classic group. */
export class ClassicGroup {
  readonly type = "classic";
  state: GroupState = "Empty";
  generationId = 0;
  protocolType: string | null = null;
  protocolName: string | null = null;
  leaderId: string | null = null;
  /** Wall-clock time at which the group became empty. */
  emptySinceMs: number;
  /** When {@link advance} is due, in monotonic ms. */
  wakeMs = Infinity;
  /** Whether a member has been removed since the group was last saved. Whoever saves the group clears this. */
  hasUnsavedRemoval = false;
  /** The elected protocol as each member of the generation sent it, including members that have left since. */
  elected: MemberProtocol[] = [];
  /** For the members that were saved apart from the group, by id: the id in the group's own entry. */
  readonly predecessors = new Map<string, string>();
  readonly #members = new ClassicMembers();
  readonly members: ReadonlyMap<string, GroupMember> = this.#members.byId;
  readonly #pending = new ReservedMemberIds();
  readonly #answers: ClassicResponder;
  #roundEndMs = Infinity;
  #initial: InitialDelay | null = null;
  #syncEndMs = Infinity;
  /** Whether the generation began before a downgrade. Each member was then told its own preferred protocol. */
  #isInherited = false;

  constructor(readonly groupId: string, readonly effects: GroupEffects, wallMs: number) {
    this.#answers = new ClassicResponder(effects);
    this.emptySinceMs = wallMs;
  }

  /** Restores a member after a restart or downgrade. */
  restore(memberId: string, metadata: MemberMetadata, assignment: Uint8Array, nowMs: number): void {
    const member = new GroupMember(memberId, metadata);
    member.assignment = assignment;
    member.isNew = false;
    this.#members.enter(member);
    this.#wakeBy(member.renewSession(nowMs));
  }

  /** Sets the generation's protocol, once all its members are present. */
  adopt(name: string | null): void {
    this.protocolName = name;
    this.elected = name === null
      ? []
      : Array.from(this.members.values(), (member) => ({ name, metadata: member.metadataFor(name) }));
  }

  /** Elects a protocol for restored members that come from a consumer-protocol group. */
  begin(rebalances: boolean, nowMs: number, wallMs: number): void {
    this.#isInherited = true;
    this.adopt(this.#members.electProtocol());
    if (rebalances) this.#startRound(nowMs, wallMs);
  }

  /** The approximate memory of the members and reserved ids. */
  get bytes(): number {
    // A successor is in the journal beside its predecessor.
    const copies = 1 + this.predecessors.size / Math.max(1, 2 * this.members.size);
    return Math.ceil(copies * this.#members.bytes) + this.#pending.bytes + 2 * (this.protocolType?.length ?? 0);
  }

  /** Whether the group has neither members nor reserved member ids. */
  get isIdle(): boolean {
    return this.state === "Empty" && this.#pending.size === 0;
  }

  join(request: JoinRequest, answer: (reply: JoinReply) => void, limits: GroupLimits, nowMs: number): void {
    const { memberId, protocolType, metadata: { instanceId, protocols } } = request;
    const refuse = (code: ErrorCode, id = memberId) => answer(refusedJoin(code, id));
    if (!this.#hasRoomFor(request, limits.maxSize)) return refuse(ErrorCode.GROUP_MAX_SIZE_REACHED, "");
    if (!this.#supports(protocolType, protocols)) return refuse(ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
    if (memberId === "") return this.#joinUnknown(request, answer, limits, nowMs);
    if (instanceId === null && this.#pending.delete(memberId)) {
      return this.#addAndRebalance(memberId, request, answer, limits, nowMs);
    }
    const problem = this.#members.problemOf(memberId, instanceId);
    if (problem !== ErrorCode.NONE) return refuse(problem);
    const member = this.members.get(memberId)!;
    const isSame = member.matches(protocols);
    switch (this.state) {
      case "Empty":
        return refuse(ErrorCode.UNKNOWN_MEMBER_ID);
      case "PreparingRebalance":
        return this.#rejoin(member, request, answer, limits, nowMs);
      case "CompletingRebalance":
        if (!isSame) return this.#rejoin(member, request, answer, limits, nowMs);
        this.#wakeBy(member.renewSession(nowMs));
        return this.#answers.join(answer, this, member);
      case "Stable":
        if (!isSame || memberId === this.leaderId) return this.#rejoin(member, request, answer, limits, nowMs);
        this.#wakeBy(member.renewSession(nowMs));
        return this.#answers.join(answer, this, member);
    }
  }

  sync(request: SyncRequest, answer: (reply: SyncReply) => void, nowMs: number): void {
    const { memberId, instanceId, generationId, protocolType, protocolName, assignments } = request;
    const problem = this.#members.problemOf(memberId, instanceId) || this.#generationProblem(generationId);
    if (problem !== ErrorCode.NONE) return answer(refusedSync(problem));
    const member = this.members.get(memberId)!;
    if (disagree(protocolType, this.protocolType)) return answer(refusedSync(ErrorCode.INCONSISTENT_GROUP_PROTOCOL));
    if (disagree(protocolName, this.protocolName)) {
      const isOwnProtocol = this.#isInherited && protocolName === member.metadata.protocols[0].name;
      return answer(
        refusedSync(isOwnProtocol ? ErrorCode.REBALANCE_IN_PROGRESS : ErrorCode.INCONSISTENT_GROUP_PROTOCOL),
      );
    }
    switch (this.state) {
      case "Empty":
        return answer(refusedSync(ErrorCode.UNKNOWN_MEMBER_ID));
      case "PreparingRebalance":
        return answer(refusedSync(ErrorCode.REBALANCE_IN_PROGRESS));
      case "CompletingRebalance":
        if (memberId === this.leaderId && assignmentBytes(assignments) > MAX_GROUP_BYTES) {
          limitReached("the bound on a group's assignments");
          return answer(refusedSync(ErrorCode.MESSAGE_TOO_LARGE));
        }
        this.#wakeBy(member.renewSession(nowMs));
        this.#answers.refuseSync(member, ErrorCode.REBALANCE_IN_PROGRESS);
        member.sync = answer;
        member.owesSync = false;
        if (memberId === this.leaderId) this.#assign(assignments, nowMs);
        return;
      case "Stable":
        this.#wakeBy(member.renewSession(nowMs));
        member.owesSync = false;
        return this.#answers.sync(answer, this, member);
    }
  }

  heartbeat(memberId: string, instanceId: string | null, generationId: number, nowMs: number): ErrorCode {
    const problem = this.#members.problemOf(memberId, instanceId) || this.#generationProblem(generationId);
    if (problem !== ErrorCode.NONE) return problem;
    this.#wakeBy(this.members.get(memberId)!.renewSession(nowMs));
    return this.state === "PreparingRebalance" ? ErrorCode.REBALANCE_IN_PROGRESS : ErrorCode.NONE;
  }

  /** Removes members or reserved ids, and then rebalances once. Returns one code for each. */
  leave(leaving: readonly LeavingMember[], nowMs: number, wallMs: number): ErrorCode[] {
    const codes = leaving.map(({ memberId, groupInstanceId: instanceId }) => {
      if (this.#pending.delete(memberId)) return ErrorCode.NONE;
      const id = memberId === "" && instanceId !== null
        ? this.#members.byInstance(instanceId)?.memberId ?? ""
        : memberId;
      const problem = this.#members.problemOf(id, instanceId);
      if (problem === ErrorCode.NONE) this.#remove(this.members.get(id)!);
      return problem;
    });
    if (this.state !== "Empty" && codes.includes(ErrorCode.NONE)) this.#startRound(nowMs, wallMs);
    return codes;
  }

  /** Returns the error for an offset commit by this member, or NONE. @param generationId negative for a non-member */
  commitProblem(memberId: string, instanceId: string | null, generationId: number, nowMs: number): ErrorCode {
    if (generationId < 0 && this.state === "Empty") return ErrorCode.NONE;
    const problem = this.#members.problemOf(memberId, instanceId) || this.#generationProblem(generationId);
    if (problem !== ErrorCode.NONE) return problem;
    this.#wakeBy(this.members.get(memberId)!.renewSession(nowMs));
    return this.state === "CompletingRebalance" ? ErrorCode.REBALANCE_IN_PROGRESS : ErrorCode.NONE;
  }

  /** Handles all deadlines that have passed. */
  advance(nowMs: number, wallMs: number): void {
    if (nowMs < this.wakeMs) return;
    this.#pending.expire(nowMs);
    if (this.#syncEndMs <= nowMs) {
      this.#syncEndMs = Infinity;
      const silent = [...this.members.values()].filter(({ owesSync }) => owesSync);
      for (const member of silent) this.#remove(member);
      if (silent.length > 0) this.#startRound(nowMs, wallMs);
    }
    for (const member of [...this.members.values()]) {
      const waits = (member.join !== null && !member.isNew) || member.sync !== null;
      if (!waits && member.sessionEndMs <= nowMs) this.#removeAndRebalance(member, nowMs, wallMs);
    }
    if (this.state === "PreparingRebalance") {
      if (this.#roundEndMs <= nowMs) this.#roundIsOver(nowMs, wallMs);
      else this.#endRoundIfComplete(nowMs, wallMs);
    }
    this.#findWake(nowMs);
  }

  /** Fails all pending requests with `code`. Called when the group is no longer served here. */
  dissolve(code: ErrorCode): void {
    for (const member of this.members.values()) {
      this.#answers.refuseJoin(member, code);
      this.#answers.refuseSync(member, code);
    }
  }

  #generationProblem(generationId: number): ErrorCode {
    return generationId === this.generationId ? ErrorCode.NONE : ErrorCode.ILLEGAL_GENERATION;
  }

  #hasRoomFor({ memberId, metadata }: JoinRequest, maxSize: number): boolean {
    // A returning static member replaces itself.
    const { instanceId } = metadata;
    const member = memberId === "" && instanceId !== null
      ? this.#members.byInstance(instanceId)
      : this.members.get(memberId);
    if (this.#members.bytesWith(metadata, member) > MAX_GROUP_BYTES) {
      limitReached("the bound on a group's metadata");
      return false;
    }
    if (this.state === "Empty") return true;
    const hasRoom = this.state === "PreparingRebalance"
      ? (member !== undefined && member.join !== null) || this.#answers.waitingJoins < maxSize
      : member !== undefined || this.members.size < maxSize;
    if (!hasRoom) limitReached("group.max.size");
    return hasRoom;
  }

  #supports(protocolType: string, protocols: readonly MemberProtocol[]): boolean {
    if (protocolType === "" || protocols.length === 0) return false;
    if (this.members.size === 0) return true;
    return this.protocolType === protocolType && protocols.some(({ name }) => this.#members.isCommon(name));
  }

  #joinUnknown(
    request: JoinRequest,
    answer: (reply: JoinReply) => void,
    limits: GroupLimits,
    nowMs: number,
  ): void {
    const { instanceId, clientId, sessionTimeoutMs } = request.metadata;
    const newId = this.effects.newMemberId(instanceId ?? clientId);
    const holder = instanceId === null ? undefined : this.#members.byInstance(instanceId);
    if (holder !== undefined) return this.#replaceStatic(holder, newId, request, answer, limits, nowMs);
    if (instanceId === null && request.needsKnownId) {
      this.#pending.add(newId, nowMs + sessionTimeoutMs);
      this.#wakeBy(nowMs + sessionTimeoutMs);
      return answer(refusedJoin(ErrorCode.MEMBER_ID_REQUIRED, newId));
    }
    this.#addAndRebalance(newId, request, answer, limits, nowMs);
  }

  /** Replaces a static member that rejoins under a new member id. The old id is fenced. */
  #replaceStatic(
    old: GroupMember,
    newId: string,
    request: JoinRequest,
    answer: (reply: JoinReply) => void,
    limits: GroupLimits,
    nowMs: number,
  ): void {
    this.#answers.refuseJoin(old, ErrorCode.FENCED_INSTANCE_ID);
    this.#answers.refuseSync(old, ErrorCode.FENCED_INSTANCE_ID);
    const wasLeader = this.leaderId === old.memberId;
    const member = new GroupMember(newId, request.metadata);
    member.assignment = old.assignment;
    member.isNew = false;
    this.effects.resubscribed(old.metadata.protocols, request.metadata.protocols);
    this.#members.drop(old);
    this.#members.enter(member);
    if (wasLeader) this.leaderId = newId;
    this.#wakeBy(member.renewSession(nowMs));
    const rebalances = this.state !== "Stable" || this.#members.electProtocol() !== this.protocolName;
    // Either way, the change is saved: a coordinator that knew only the old id would fence the member.
    if (rebalances) {
      this.#startRound(nowMs, this.emptySinceMs);
      this.effects.save();
      return this.#rejoin(member, request, answer, limits, nowMs);
    }
    this.effects.saveSuccessor(old.memberId, member);
    const reply = joinReplyFor(this, member);
    if (!wasLeader || request.knowsSkipAssignment) {
      return this.#answers.sendJoin(answer, { ...reply, skipAssignment: wasLeader });
    }
    // This client cannot skip the assignment (KIP-814), so it must not learn that it is the leader.
    this.#answers.sendJoin(answer, { ...reply, leader: old.memberId, members: [] });
  }

  #addAndRebalance(
    memberId: string,
    request: JoinRequest,
    answer: (reply: JoinReply) => void,
    limits: GroupLimits,
    nowMs: number,
  ): void {
    const member = new GroupMember(memberId, request.metadata);
    if (this.members.size === 0) this.protocolType = request.protocolType;
    this.leaderId ??= memberId;
    this.#members.enter(member);
    this.#initial?.arrived(nowMs);
    this.#answers.awaitJoin(member, answer);
    this.#wakeBy(member.renewSession(nowMs));
    this.#rebalance(limits, nowMs);
  }

  #rejoin(
    member: GroupMember,
    request: JoinRequest,
    answer: (reply: JoinReply) => void,
    limits: GroupLimits,
    nowMs: number,
  ): void {
    this.effects.resubscribed(member.metadata.protocols, request.metadata.protocols);
    this.#members.update(member, request.metadata);
    this.#answers.refuseJoin(member, ErrorCode.REBALANCE_IN_PROGRESS);
    this.#answers.awaitJoin(member, answer);
    this.#wakeBy(member.renewSession(nowMs));
    this.#rebalance(limits, nowMs);
  }

  #rebalance(limits: GroupLimits, nowMs: number): void {
    if (this.state !== "Empty") return this.#startRound(nowMs, this.emptySinceMs);
    this.state = "PreparingRebalance";
    if (limits.initialDelayMs !== null && limits.initialDelayMs <= 0) {
      this.#roundEndMs = nowMs + RESERVED_IDS_WAIT_MS;
      if (this.#pending.size > 0) this.#wakeBy(this.#roundEndMs);
      return this.#endRoundIfComplete(nowMs, this.emptySinceMs);
    }
    // The first round ends after the initial delay, without waiting for reserved ids.
    this.#initial = new InitialDelay(limits.initialDelayMs, this.#members.longestRebalanceMs(), nowMs);
    this.#roundEndMs = this.#initial.endMs;
    this.#wakeBy(this.#roundEndMs);
  }

  /** Starts a join phase unless one is running, and ends it if all members have joined. */
  #startRound(nowMs: number, wallMs: number): void {
    if (this.state !== "PreparingRebalance") {
      for (const member of this.members.values()) {
        if (this.state === "CompletingRebalance") this.#members.assign(member, NO_BYTES);
        if (member.sync === null) continue;
        this.#answers.refuseSync(member, ErrorCode.REBALANCE_IN_PROGRESS);
        this.#wakeBy(member.renewSession(nowMs));
      }
      this.state = "PreparingRebalance";
      this.#syncEndMs = Infinity;
      this.#roundEndMs = nowMs + this.#members.longestRebalanceMs();
      this.#wakeBy(this.#roundEndMs);
    }
    this.#endRoundIfComplete(nowMs, wallMs);
  }

  #endRoundIfComplete(nowMs: number, wallMs: number): void {
    if (this.state !== "PreparingRebalance" || this.#initial?.isRunning) return;
    const holdUntilMs = this.#initial?.holdUntilMs ?? nowMs;
    if (nowMs < holdUntilMs && this.members.size > 0) return this.#wakeBy(holdUntilMs);
    if (this.#answers.waitingJoins === this.members.size && this.#pending.size === 0) this.#endRound(nowMs, wallMs);
  }

  #roundIsOver(nowMs: number, wallMs: number): void {
    if (this.#initial?.extend(nowMs)) this.#roundEndMs = this.#initial.endMs;
    else this.#endRound(nowMs, wallMs);
  }

  #endRound(nowMs: number, wallMs: number): void {
    for (const member of [...this.members.values()]) {
      if (member.join === null && member.metadata.instanceId === null) this.#remove(member);
    }
    if (this.members.size > 0 && this.#answers.waitingJoins === 0) {
      // Only absent static members are left, so no leader can be elected.
      this.#roundEndMs = nowMs + this.#members.longestRebalanceMs();
      return;
    }
    this.#roundEndMs = Infinity;
    this.generationId++;
    this.#isInherited = false;
    if (this.members.size === 0) {
      this.state = "Empty";
      this.#initial = null;
      this.adopt(null);
      this.leaderId = null;
      this.emptySinceMs = wallMs;
      this.effects.save();
      return;
    }
    this.adopt(this.#members.electProtocol());
    if (this.members.get(this.leaderId ?? "")?.join == null) {
      for (const { memberId, join } of this.members.values()) {
        if (join === null) continue;
        this.leaderId = memberId;
        break;
      }
    }
    this.state = "CompletingRebalance";
    this.#syncEndMs = nowMs + this.#members.longestRebalanceMs();
    this.#wakeBy(this.#syncEndMs);
    for (const member of this.members.values()) {
      if (member.join === null) continue;
      member.isNew = false;
      member.owesSync = true;
      this.#wakeBy(member.renewSession(nowMs));
      this.#answers.endJoin(member, this);
    }
  }

  #assign(assignments: SyncRequest["assignments"], nowMs: number): void {
    const byMember = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
    this.state = "Stable";
    for (const member of this.members.values()) {
      this.#members.assign(member, byMember.get(member.memberId)?.slice() ?? NO_BYTES);
    }
    this.effects.save();
    for (const member of this.members.values()) {
      const answer = member.sync;
      if (answer === null) continue;
      member.sync = null;
      this.#wakeBy(member.renewSession(nowMs));
      this.#answers.sync(answer, this, member);
    }
  }

  #removeAndRebalance(member: GroupMember, nowMs: number, wallMs: number): void {
    this.#remove(member);
    this.#startRound(nowMs, wallMs);
  }

  #remove(member: GroupMember): void {
    this.#answers.refuseJoin(member, ErrorCode.UNKNOWN_MEMBER_ID, "");
    this.#answers.refuseSync(member, ErrorCode.UNKNOWN_MEMBER_ID);
    this.effects.resubscribed(member.metadata.protocols, []);
    this.#members.drop(member);
    this.hasUnsavedRemoval ||= !member.isNew;
    if (this.leaderId === member.memberId) this.leaderId = this.members.keys().next().value ?? null;
  }

  #wakeBy(dueMs: number): void {
    if (dueMs < this.wakeMs) this.wakeMs = dueMs;
  }

  #findWake(nowMs: number): void {
    let wake = Math.min(this.#roundEndMs, this.#syncEndMs, this.#pending.nextExpiryMs);
    if (this.#initial !== null && this.#initial.holdUntilMs > nowMs) wake = Math.min(wake, this.#initial.holdUntilMs);
    for (const { sessionEndMs, join, sync, isNew } of this.members.values()) {
      const waits = (join !== null && !isNew) || sync !== null;
      if (!waits) wake = Math.min(wake, sessionEndMs);
    }
    this.wakeMs = Math.max(wake, nowMs + 1);
  }
}

function disagree(a: string | null, b: string | null): boolean {
  return a !== null && b !== null && a !== b;
}

export function assignmentBytes(assignments: SyncRequest["assignments"]): number {
  return assignments.reduce((sum, { assignment }) => sum + assignment.length, 0);
}
