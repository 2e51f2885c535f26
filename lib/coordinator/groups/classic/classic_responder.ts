/**
 * The responses of a classic group. Some wait for the end of the join phase or for the leader's assignment; the others
 * are sent as soon as earlier changes are durable. Each request gets exactly one response.
 */

import { ErrorCode } from "../../../base/errors.ts";
import type { GroupEffects } from "./classic_requests.ts";
import type { GroupMember } from "./group_member.ts";
import { type JoinReply, refusedJoin, refusedSync, type SyncReply } from "./replies.ts";

/** The generation as reported to members. */
export interface Generation {
  readonly generationId: number;
  readonly protocolType: string | null;
  readonly protocolName: string | null;
  readonly leaderId: string | null;
  readonly members: ReadonlyMap<string, GroupMember>;
}

/** Completes the JoinGroup and SyncGroup requests of one group. */
export class ClassicResponder {
  readonly #effects: GroupEffects;
  /** Number of members waiting for the join phase to end. */
  waitingJoins = 0;

  constructor(effects: GroupEffects) {
    this.#effects = effects;
  }

  awaitJoin(member: GroupMember, answer: (reply: JoinReply) => void): void {
    member.join = answer;
    this.waitingJoins++;
  }

  /** Completes the member's pending JoinGroup, if any, with the new generation. */
  endJoin(member: GroupMember, generation: Generation): void {
    const answer = member.join;
    if (answer === null) return;
    member.join = null;
    this.waitingJoins--;
    this.join(answer, generation, member);
  }

  refuseJoin(member: GroupMember, code: ErrorCode, memberId = member.memberId): void {
    const answer = member.join;
    if (answer === null) return;
    member.join = null;
    this.waitingJoins--;
    answer(refusedJoin(code, memberId));
  }

  refuseSync(member: GroupMember, code: ErrorCode): void {
    member.sync?.(refusedSync(code));
    member.sync = null;
  }

  join(answer: (reply: JoinReply) => void, generation: Generation, member: GroupMember): void {
    this.sendJoin(answer, joinReplyFor(generation, member));
  }

  sendJoin(answer: (reply: JoinReply) => void, reply: JoinReply): void {
    this.#effects.answer(() => answer(reply), (code) => answer(refusedJoin(code, reply.memberId)));
  }

  sync(
    answer: (reply: SyncReply) => void,
    { protocolType, protocolName }: Generation,
    { assignment }: GroupMember,
  ): void {
    const reply = { errorCode: ErrorCode.NONE, protocolType, protocolName, assignment };
    this.#effects.answer(() => answer(reply), (code) => answer(refusedSync(code)));
  }
}

/** Builds a member's JoinGroup response. Only the leader gets the member list. */
export function joinReplyFor(generation: Generation, { memberId }: GroupMember): JoinReply {
  const { generationId, protocolType, protocolName, leaderId } = generation;
  const members = memberId !== leaderId ? [] : Array.from(generation.members.values(), (one) => ({
    memberId: one.memberId,
    groupInstanceId: one.metadata.instanceId,
    metadata: one.metadataFor(protocolName),
  }));
  return {
    errorCode: ErrorCode.NONE,
    generationId,
    protocolType,
    protocolName,
    leader: leaderId ?? "",
    memberId,
    skipAssignment: false,
    members,
  };
}
