/** One member of a consumer-protocol group (KIP-848). */

import type { MemberProtocol } from "../classic/group_member.ts";
import { Member } from "../membership/member.ts";
import type { Subscriber } from "../membership/subscribed_topics.ts";

/** Additional metadata of a member that uses the classic protocol. */
export interface ClassicMemberMetadata {
  readonly sessionTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
}

/** The metadata that a member sends, as far as it is needed after a restart. */
export interface ConsumerMetadata extends Subscriber {
  /** The preferred assignor; null for no preference. */
  readonly assignor: string | null;
  /** Null for a member that speaks the consumer protocol. */
  readonly classic: ClassicMemberMetadata | null;
}

export type ConsumerMember = Member<ConsumerMetadata>;
