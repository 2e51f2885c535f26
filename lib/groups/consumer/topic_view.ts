/** The topics of the cluster, as groups see them. */

export interface TopicFacts {
  readonly name: string;
  readonly topicId: string;
  readonly partitionCount: number;
}

export interface TopicView {
  byName(name: string): TopicFacts | undefined;
  byId(topicId: string): TopicFacts | undefined;
  /** Returns the names that regexes are matched against. */
  names(): Iterable<string>;
  /** Changes whenever a topic is created, deleted or expanded. */
  readonly version: number;
}
