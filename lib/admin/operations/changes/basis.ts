/** What a plan takes for granted: the objects that it touches, their partitions, and the values that it replaces. */

import { ErrorCode } from "../../../base/errors.ts";
import { exactJson } from "../../../base/int64.ts";
import { isDenial } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../../network/client/cluster_client.ts";
import type { Condition } from "../../../operations/declaration.ts";
import { identityChange, valueChange } from "../../../operations/differences.ts";

export interface Fact {
  /** Such as `topic orders`, or `retention.ms of topic orders`. */
  readonly name: string;
  /** Null if there is no such thing. */
  readonly value: string | null;
  /** Whether the value only tells one object from another of the same name. */
  readonly isIdentity?: true;
}

/** For a plan that touches nothing that exists, and replaces no value. */
export const NO_BASIS = (): Fact[] => [];

export function identityFact(name: string, id: unknown): Fact {
  return { ...valueFact(name, id), isIdentity: true };
}

export function valueFact(name: string, value: unknown): Fact {
  return {
    name,
    value: value === null || value === undefined ? null : typeof value === "string" ? value : exactJson(value),
  };
}

export function topicFacts(topics: readonly TopicMetadata[]): Fact[] {
  return topics.flatMap(({ name, errorCode, topicId, partitions }) =>
    errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
      ? identityFact(`topic ${name}`, null)
      : [identityFact(`topic ${name}`, topicId), valueFact(`the number of partitions of ${name}`, partitions.length)]
  );
}

/** The same for the broker to check. A topic that the caller may not describe is taken to be absent. */
export function conditionsOf(topics: readonly TopicMetadata[]): Condition[] {
  return topics.map(({ name, errorCode, topicId, partitions }) =>
    errorCode === ErrorCode.NONE
      ? { name: name!, topicId, partitionCount: partitions.length }
      : { name: name!, topicId: null }
  );
}

/** For a planner that does not read these topics itself. */
export async function readTopicFacts(client: ClusterClient, names: Iterable<string>): Promise<Fact[]> {
  const distinct = [...new Set(names)];
  return distinct.length === 0 ? [] : topicFacts((await client.metadata(distinct)).topics);
}

/** A `catch` handler. A person confirms nothing about what they may not see. */
export function unlessHidden(error: unknown): never[] {
  if (isDenial(error)) return [];
  throw error;
}

/** Says how two bases differ. Once an object is another one, its values say nothing more. */
export function differences(before: readonly Fact[], after: readonly Fact[]): string[] {
  const [former, present] = [before, after].map((facts) => new Map(facts.map(({ name, value }) => [name, value])));
  const changed = [...new Map([...before, ...after].map((fact) => [fact.name, fact])).values()]
    .map((fact) => ({ ...fact, was: former.get(fact.name) ?? null, is: present.get(fact.name) ?? null }))
    .filter(({ was, is }) => was !== is);
  const objects = changed.filter(({ isIdentity }) => isIdentity);
  if (objects.length > 0) return objects.map(({ name, was, is }) => identityChange(name, was, is));
  return changed.map(({ name, was, is }) => valueChange(name, was, is));
}
