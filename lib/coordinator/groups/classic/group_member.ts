/** One member of a classic group. */

import type { JoinReply, SyncReply } from "./replies.ts";

/** A protocol (assignor) that a member supports, with its metadata for the leader. */
export interface MemberProtocol {
  readonly name: string;
  readonly metadata: Uint8Array;
}

/** The fields of a member's JoinGroup request that are needed after a restart. */
export interface MemberMetadata {
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
}

export const NO_BYTES = new Uint8Array(0);

/** Minimum session timeout until the first JoinGroup response: the member cannot send heartbeats before it. */
const NEW_MEMBER_TIMEOUT_MS = 300_000;

/** A member's metadata, assignment, session and pending requests. */
export class GroupMember {
  assignment: Uint8Array = NO_BYTES;
  /** Completes the JoinGroup that is waiting for the join phase to end; null if there is none. */
  join: ((reply: JoinReply) => void) | null = null;
  /** Completes the SyncGroup that is waiting for the leader; null if there is none. */
  sync: ((reply: SyncReply) => void) | null = null;
  /** When the session expires unless renewed, in monotonic ms. */
  sessionEndMs = 0;
  /** Whether the member's first JoinGroup is still pending. */
  isNew = true;
  /** Whether the member has joined the generation but not yet sent SyncGroup. */
  owesSync = false;

  constructor(readonly memberId: string, public metadata: MemberMetadata) {}

  renewSession(nowMs: number): number {
    const timeoutMs = this.isNew ? NEW_MEMBER_TIMEOUT_MS : 0;
    this.sessionEndMs = nowMs + Math.max(this.metadata.sessionTimeoutMs, timeoutMs);
    return this.sessionEndMs;
  }

  metadataFor(protocolName: string | null): Uint8Array {
    return this.metadata.protocols.find(({ name }) => name === protocolName)?.metadata ?? NO_BYTES;
  }

  /** Whether `protocols` equal the member's current protocols, including metadata. */
  matches(protocols: readonly MemberProtocol[]): boolean {
    const own = this.metadata.protocols;
    return own.length === protocols.length &&
      own.every(({ name, metadata }, at) => protocols[at].name === name && sameBytes(metadata, protocols[at].metadata));
  }
}

function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at]);
}
