/** The types of groups. They share one namespace of group ids. */

import type { Clock, Random } from "../../base/clock.ts";
import { ClassicGroup } from "./classic/classic_group.ts";
import { ConsumerGroup } from "./consumer/consumer_group.ts";
import type { TopicView } from "./membership/topic_view.ts";
import { ShareGroup } from "./share/share_group.ts";
import { StreamsGroup } from "./streams/streams_group.ts";

/** The groups whose members get their assignments from the coordinator, in heartbeats. */
export type ManagedGroup = ConsumerGroup | ShareGroup | StreamsGroup;
export type ManagedType = ManagedGroup["type"];
export type AnyGroup = ClassicGroup | ManagedGroup;
export type GroupOfType<Type extends AnyGroup["type"]> = Extract<AnyGroup, { readonly type: Type }>;

export function hasType<Type extends AnyGroup["type"]>(
  group: AnyGroup | undefined,
  type: Type,
): group is GroupOfType<Type> {
  return group?.type === type;
}

/** Creates an empty group. */
export function newGroup<Type extends ManagedType>(
  type: Type,
  groupId: string,
  { topics, clock, random }: { readonly topics: TopicView; readonly clock: Clock; readonly random: Random },
): GroupOfType<Type> {
  const constructors = { consumer: ConsumerGroup, share: ShareGroup, streams: StreamsGroup };
  return new constructors[type](groupId, topics, clock.wallMs(), () => random.uuid()) as GroupOfType<Type>;
}
