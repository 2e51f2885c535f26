/**
 * The members of a classic group, and data derived from them: static members by instance id, common protocols, and
 * total metadata size.
 */

import { ErrorCode } from "../../../base/errors.ts";
import type { GroupMember, MemberMetadata } from "./group_member.ts";

/** The member table of one classic group. */
export class ClassicMembers {
  readonly byId = new Map<string, GroupMember>();
  readonly #byInstance = new Map<string, string>();
  /** Number of members that support each protocol, by protocol name. */
  readonly #protocolCounts = new Map<string, number>();
  #metadataBytes = 0;
  #assignmentBytes = 0;

  /** Approximate memory, with the copy in the journal. */
  get bytes(): number {
    return this.byId.size * MEMBER_BYTES + 2 * (this.#metadataBytes + this.#assignmentBytes);
  }

  /** Sets the assignment of a member that has entered. */
  assign(member: GroupMember, assignment: Uint8Array): void {
    this.#assignmentBytes += assignment.length - member.assignment.length;
    member.assignment = assignment;
  }

  /** Returns the total bytes of protocol names and metadata if `metadata` replaced `member`. */
  bytesWith(metadata: MemberMetadata, member: GroupMember | undefined): number {
    return this.#metadataBytes - (member === undefined ? 0 : metadataBytes(member.metadata)) + metadataBytes(metadata);
  }

  byInstance(instanceId: string): GroupMember | undefined {
    return this.byId.get(this.#byInstance.get(instanceId) ?? "");
  }

  /** Returns the error for an unknown or fenced member, or NONE. */
  problemOf(memberId: string, instanceId: string | null): ErrorCode {
    if (instanceId !== null) {
      const holder = this.#byInstance.get(instanceId);
      if (holder === undefined) return ErrorCode.UNKNOWN_MEMBER_ID;
      return holder === memberId ? ErrorCode.NONE : ErrorCode.FENCED_INSTANCE_ID;
    }
    return this.byId.has(memberId) ? ErrorCode.NONE : ErrorCode.UNKNOWN_MEMBER_ID;
  }

  enter(member: GroupMember): void {
    const { memberId, metadata } = member;
    this.byId.set(memberId, member);
    this.#assignmentBytes += member.assignment.length;
    if (metadata.instanceId !== null) this.#byInstance.set(metadata.instanceId, memberId);
    this.#count(metadata, 1);
  }

  drop({ memberId, metadata, assignment }: GroupMember): void {
    this.#assignmentBytes -= assignment.length;
    this.byId.delete(memberId);
    if (metadata.instanceId !== null) this.#byInstance.delete(metadata.instanceId);
    this.#count(metadata, -1);
  }

  update(member: GroupMember, metadata: MemberMetadata): void {
    this.#count(member.metadata, -1);
    // A static member stays static even if it omits its instance id.
    member.metadata = { ...metadata, instanceId: member.metadata.instanceId };
    this.#count(member.metadata, 1);
  }

  /** Whether all members support the protocol. */
  isCommon(protocol: string): boolean {
    return this.#protocolCounts.get(protocol) === this.byId.size;
  }

  /** Returns the protocol that most members prefer, among those that all support. */
  electProtocol(): string {
    const votes = new Map<string, number>();
    for (const { metadata } of this.byId.values()) {
      const preferred = metadata.protocols.find(({ name }) => this.isCommon(name))?.name;
      if (preferred !== undefined) votes.set(preferred, (votes.get(preferred) ?? 0) + 1);
    }
    let best = "";
    for (const [name, count] of votes) if (best === "" || count > votes.get(best)!) best = name;
    return best;
  }

  /** Returns the longest rebalance timeout of any member, in ms. */
  longestRebalanceMs(): number {
    let longest = 0;
    for (const { metadata } of this.byId.values()) longest = Math.max(longest, metadata.rebalanceTimeoutMs);
    return longest;
  }

  #count(metadata: MemberMetadata, step: 1 | -1): void {
    this.#metadataBytes += step * metadataBytes(metadata);
    for (const name of new Set(metadata.protocols.map((protocol) => protocol.name))) {
      const count = (this.#protocolCounts.get(name) ?? 0) + step;
      if (count === 0) this.#protocolCounts.delete(name);
      else this.#protocolCounts.set(name, count);
    }
  }
}

/** Approximate memory of a protocol with an empty name and no metadata. */
const PROTOCOL_BYTES = 128;

const MEMBER_BYTES = 1024;

/** Returns the approximate memory of a member without an assignment. */
export function memoryOfClassic(metadata: Parameters<typeof metadataBytes>[0]): number {
  return MEMBER_BYTES + 2 * metadataBytes(metadata);
}

/** Counts names too, because they are retained as long as the metadata. */
function metadataBytes(
  { protocols, clientId, instanceId }: Pick<MemberMetadata, "protocols" | "clientId" | "instanceId">,
): number {
  const idLength = clientId.length + (instanceId?.length ?? 0);
  return protocols.reduce((sum, { name, metadata }) => sum + PROTOCOL_BYTES + name.length + metadata.length, idLength);
}
