/** The topics of the cluster, as groups see them. */

export interface TopicInfo {
  readonly name: string;
  readonly topicId: string;
  readonly partitionCount: number;
}

export interface TopicView {
  byName(name: string): TopicInfo | undefined;
  byId(topicId: string): TopicInfo | undefined;
  /** Returns the names that regexes are matched against. */
  names(): Iterable<string>;
  /** Returns the given topics that a member may describe. Absent if all members may describe all topics. */
  visible?(
    names: readonly string[],
    member: { readonly user?: string; readonly clientHost: string },
  ): readonly string[];
  /** The clock for time slices of regex matching. If absent, matching always finishes within one request. */
  monotonicMs?(): number;
  /** Changes whenever a topic is created, deleted or expanded, or the ACLs change. */
  readonly version: number;
}

/** Returns a 53-bit hash of these topics' names, ids and partition counts (FNV-1a for each half). */
export function fingerprintOf(names: Iterable<string>, topics: TopicView): number {
  let low = 0x811c9dc5;
  let high = 0x1b873593;
  for (const name of [...names].sort()) {
    const topic = topics.byName(name);
    if (topic === undefined) continue;
    for (const char of `${name}:${topic.topicId}:${topic.partitionCount};`) {
      low = Math.imul(low ^ char.charCodeAt(0), 0x01000193);
      high = Math.imul(high ^ char.charCodeAt(0), 0x01000197);
    }
  }
  return (low >>> 0) + (high & 0x1f_ffff) * 2 ** 32;
}
