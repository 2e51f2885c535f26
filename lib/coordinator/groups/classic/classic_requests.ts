/** Requests to a classic group, independent of the wire format, and the group's side effects. */

import type { ErrorCode } from "../../../base/errors.ts";
import type { GroupMember, MemberMetadata, MemberProtocol } from "./group_member.ts";

export type GroupState = "Empty" | "PreparingRebalance" | "CompletingRebalance" | "Stable";

/** The side effects of a group. */
export interface GroupEffects {
  /** Saves the group. Later responses wait until the save is durable. */
  save(): void;
  /** Like {@link save}, for a stable group whose only change is that `member` has replaced `formerId`. */
  saveSuccessor(formerId: string, member: GroupMember): void;
  /** Calls `give` once all earlier saves are durable, or `refuse` if saving failed. */
  answer(give: () => void, refuse: (code: ErrorCode) => void): void;
  /** Called when a member replaces its protocols. `after` is empty if it leaves. */
  resubscribed(before: readonly MemberProtocol[], after: readonly MemberProtocol[]): void;
  /** Returns an id for a new member. */
  newMemberId(prefix: string): string;
}

export interface JoinRequest {
  readonly memberId: string;
  readonly protocolType: string;
  readonly metadata: MemberMetadata;
  /** Whether a new member must rejoin with the id it is given (KIP-394). */
  readonly needsKnownId: boolean;
  /** Whether the client supports skipping the assignment as leader (KIP-814). */
  readonly knowsSkipAssignment: boolean;
}

export interface SyncRequest {
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly generationId: number;
  readonly protocolType: string | null;
  readonly protocolName: string | null;
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[];
}

/** A member named in LeaveGroup. A static member may be identified by its instance id alone. */
export interface LeavingMember {
  readonly memberId: string;
  readonly groupInstanceId: string | null;
}

export interface GroupLimits {
  readonly maxSize: number;
  /** Null if `group.initial.rebalance.delay.ms` is not configured; see `initial_delay.ts`. */
  readonly initialDelayMs: number | null;
}
