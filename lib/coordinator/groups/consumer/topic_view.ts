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
  /** Returns those of the names that a member may describe. Absent if all members may describe all topics. */
  visible?(
    names: readonly string[],
    member: { readonly user?: string; readonly clientHost: string },
  ): readonly string[];
  /** The clock for time slices of regex matching. If absent, matching always finishes within one request. */
  monotonicMs?(): number;
  /** Changes whenever a topic is created, deleted or expanded, or the ACLs change. */
  readonly version: number;
}
