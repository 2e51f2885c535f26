/**
 * Resolves subscriptions (topic names and a regex) against the cluster's current topics. Members with the same
 * subscription share one list.
 */

import { SubscriptionRegex } from "../regex/subscription_regex.ts";
import type { ClientMetadata } from "./member.ts";
import type { TopicView } from "./topic_view.ts";

/** The metadata of a member that subscribes to topics. */
export interface Subscriber extends ClientMetadata {
  /** Subscribed topic names. The topics need not exist. */
  readonly topicNames: readonly string[];
  /** Subscription regex, in addition to the names; null for none. */
  readonly regex: string | null;
  /** The user whose rights limit what the regex matches. */
  readonly user?: string;
}

const NO_TOPICS: readonly string[] = [];
/** How long one group may match regexes at a time. A costly one takes tens of milliseconds for each topic. */
const SLICE_MS = 250;

/** The topics that a regex matches. */
interface Matches {
  readonly names: readonly string[];
  /** The last version whose topics were all matched; -1 if none. */
  readonly version: number;
  /** The results so far, by name, if matching was interrupted. */
  readonly progress: Map<string, boolean> | null;
}

/** By topic name, the view version in which the topic first appeared. Shared by all groups. */
const arrivals = new WeakMap<TopicView, { readonly version: number; readonly since: ReadonlyMap<string, number> }>();

function arrivalsOf(topics: TopicView): ReadonlyMap<string, number> {
  const { version } = topics;
  const known = arrivals.get(topics);
  if (known?.version === version) return known.since;
  const since = new Map(Array.from(topics.names(), (name) => [name, known?.since.get(name) ?? version]));
  arrivals.set(topics, { version, since });
  return since;
}

/** A cache of one group's resolved subscriptions. */
export class SubscribedTopics {
  readonly #topics: TopicView;
  #lists = new Map<string, readonly string[]>();
  #matches = new Map<string, Matches>();
  /** The matches before the last renewal. */
  #earlier = new Map<string, Matches>();
  #spentMs = 0;
  #version = -1;

  constructor(topics: TopicView) {
    this.#topics = topics;
  }

  /** Clears the cache if topics have changed since the last call, or a regex is not resolved yet. Returns whether it did. */
  renew(): boolean {
    this.#spentMs = 0;
    if (this.#version === this.#topics.version) return false;
    this.#version = this.#topics.version;
    this.#lists = new Map();
    this.#earlier = this.#matches;
    this.#matches = new Map();
    return true;
  }

  /** Returns the subscribed topic names, sorted and unique. Some of the topics may not exist. */
  of(metadata: Pick<Subscriber, "topicNames" | "regex" | "user" | "clientHost">): readonly string[] {
    const { topicNames, regex } = metadata;
    if (regex === null && topicNames.length === 0) return NO_TOPICS;
    const matches = regex === null ? NO_TOPICS : this.#matching(regex);
    const visible = this.#topics.visible?.(matches, metadata) ?? matches;
    const key = JSON.stringify([visible.length === matches.length ? regex : visible, topicNames]);
    const known = this.#lists.get(key);
    if (known !== undefined) return known;
    const list = [...new Set([...topicNames, ...visible])].sort();
    this.#lists.set(key, list);
    return list;
  }

  /** Drops unused lists once there are many of them. */
  forgetUnused(inUse: ReadonlySet<readonly string[]>): void {
    if (this.#lists.size <= 2 * inUse.size + 16) return;
    for (const [key, list] of this.#lists) if (!inUse.has(list)) this.#lists.delete(key);
    this.#matches = new Map();
  }

  /** Matches only new topics. If the time slice runs out, the rest keep their earlier result until a later renewal. */
  #matching(regex: string): readonly string[] {
    const { version } = this.#topics;
    const earlier = this.#earlier.get(regex);
    // Reuse a complete result, so that the time slice is left for unfinished regexes.
    if (earlier?.progress === null && earlier.version === version) this.#matches.set(regex, earlier);
    const known = this.#matches.get(regex);
    if (known !== undefined) return known.names;
    const matchedEarlier = new Set(earlier?.names);
    const results = earlier?.progress ?? new Map<string, boolean>();
    const nowMs = () => this.#topics.monotonicMs?.() ?? 0;
    const startMs = nowMs() - this.#spentMs;
    let compiled: ReturnType<typeof SubscriptionRegex.compile> | undefined;
    let isInterrupted = false;
    const since = arrivalsOf(this.#topics);
    const completed = earlier?.version ?? -1;
    const names = [...since.keys()].filter((name) => {
      if (since.get(name)! <= completed) return matchedEarlier.has(name);
      if (!results.has(name) && !(isInterrupted ||= nowMs() - startMs > SLICE_MS)) {
        compiled ??= SubscriptionRegex.compile(regex);
        results.set(name, "matches" in compiled && compiled.matches(name));
      }
      return results.get(name) ?? matchedEarlier.has(name);
    });
    this.#spentMs = nowMs() - startMs;
    if (isInterrupted) this.#version = -1;
    this.#matches.set(
      regex,
      isInterrupted ? { names, version: completed, progress: results } : { names, version, progress: null },
    );
    return names;
  }
}
