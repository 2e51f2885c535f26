/**
 * The subscription and assignment that classic consumers embed in the opaque bytes of JoinGroup and SyncGroup.
 *
 *     version int16, then the message in that version
 *
 * v1 owned partitions (KIP-429) · v2 generation (KIP-792) · v3 rack (KIP-881). Later versions only append fields, so a
 * newer version is decoded as the highest known one and trailing bytes are ignored. No version is flexible.
 */

import { decodeIgnoringTrailing, encodePrefixed, MalformedFrame } from "../codec.ts";
import { array, bytes, int32, type Message, message, string, struct, type ValueOf } from "../schema.ts";

const topicPartitions = () => array(struct({ topic: string(), partitions: array(int32()) }));

export const consumerProtocolSubscription = message(
  { name: "ConsumerProtocolSubscription", apiKey: -1, type: "data", versions: "0-3", flexible: "none" },
  {
    topics: array(string()),
    userData: bytes().nullable().default(null),
    ownedPartitions: topicPartitions().since(1),
    generationId: int32().since(2).default(-1),
    rackId: string().since(3).nullable(3).default(null),
  },
);

export const consumerProtocolAssignment = message(
  { name: "ConsumerProtocolAssignment", apiKey: -1, type: "data", versions: "0-3", flexible: "none" },
  {
    assignedPartitions: topicPartitions(),
    userData: bytes().nullable().default(null),
  },
);

/** The start of every version of a subscription. */
const subscriptionTopics = message(
  { name: "ConsumerProtocolSubscription", apiKey: -1, type: "data", versions: "0", flexible: "none" },
  { topics: array(string()) },
);

/** A member's subscription and the version it was written in. */
export type Subscription = ValueOf<typeof consumerProtocolSubscription> & { readonly version: number };

/** Partitions of one topic, by topic name. */
export interface NamedPartitions {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** The protocol type of groups whose members consume topics. */
export const CONSUMER_PROTOCOL_TYPE = "consumer";

/** Decodes a subscription. Returns null if it is malformed. */
export function readSubscription(metadata: Uint8Array): Subscription | null {
  return readVersioned(consumerProtocolSubscription, metadata);
}

/** Decodes the subscription of a member's first protocol; all of them name the same topics. Null if there is none. */
export function subscriptionOf(protocols: readonly { readonly metadata: Uint8Array }[]): Subscription | null {
  return protocols.length === 0 ? null : readSubscription(protocols[0].metadata);
}

/** Decodes only the topics of a subscription, whatever follows them. Returns null if they are malformed. */
export function subscribedTopics(metadata: Uint8Array): readonly string[] | null {
  return readVersioned(subscriptionTopics, metadata)?.topics ?? null;
}

/** Decodes an assignment; empty bytes assign nothing. Returns null if it is malformed. */
export function readAssignment(assignment: Uint8Array): readonly NamedPartitions[] | null {
  if (assignment.length === 0) return [];
  return readVersioned(consumerProtocolAssignment, assignment)?.assignedPartitions ?? null;
}

/** Whether an assignment carries data of a custom assignor. */
export function hasUserData(assignment: Uint8Array): boolean {
  return (readVersioned(consumerProtocolAssignment, assignment)?.userData?.length ?? 0) > 0;
}

/** Encodes an assignment for a member that subscribed in `subscriptionVersion`. */
export function writeAssignment(
  subscriptionVersion: number,
  assignedPartitions: readonly NamedPartitions[],
): Uint8Array {
  const version = Math.min(subscriptionVersion, consumerProtocolAssignment.maxVersion);
  return encodePrefixed(consumerProtocolAssignment, version, { assignedPartitions });
}

function readVersioned<Value, Input>(
  message: Message<Value, Input>,
  bytes: Uint8Array,
): Value & { version: number } | null {
  const version = bytes.length < 2 ? -1 : new DataView(bytes.buffer, bytes.byteOffset, 2).getInt16(0);
  if (version < 0) return null;
  try {
    return { ...decodeIgnoringTrailing(message, Math.min(version, message.maxVersion), bytes, 2), version };
  } catch (error) {
    if (error instanceof MalformedFrame) return null;
    throw error;
  }
}
