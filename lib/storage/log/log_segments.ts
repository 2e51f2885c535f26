/**
 * The live segments of a log, like Kafka's `LogSegments`. Counts each replacement, move and removal of segments, so
 * that a read that fails meanwhile knows to try again.
 *
 * Invariant: there is at least one segment. Segments are ordered, and only the last (active) one is appended to.
 */

import { assert } from "../../base/errors.ts";
import { partitionPoint } from "../../base/partition_point.ts";
import type { Segment } from "../segment/segment.ts";

export class LogSegments {
  #all: readonly Segment[];
  #active: Segment;
  #changes = 0;
  #swap: Promise<void> | null = null;

  constructor(segments: readonly Segment[]) {
    assertOrdered(segments);
    this.#all = segments;
    this.#active = segments[segments.length - 1];
  }

  /** Oldest first. A change makes a new array, so this one can be walked across an `await`. */
  get all(): readonly Segment[] {
    return this.#all;
  }

  get first(): Segment {
    return this.#all[0];
  }

  get active(): Segment {
    return this.#active;
  }

  /** Rises whenever sealed segments are replaced, moved or removed. */
  get changes(): number {
    return this.#changes;
  }

  /** Resolves when the running {@link swap} ends; null if there is none. */
  get runningSwap(): Promise<void> | null {
    return this.#swap;
  }

  /** Returns whether sealed segments are changing, or have changed since an earlier value of {@link changes}. */
  hasChangedSince(changes: number): boolean {
    return this.#swap !== null || this.#changes !== changes;
  }

  has(segment: Segment): boolean {
    return this.floor(segment.baseOffset) === segment;
  }

  /** Returns the last segment that starts at or before `offset`, or else the first. */
  floor(offset: number): Segment {
    return this.#all[this.floorIndex(offset)];
  }

  /** Returns the index of {@link floor} in {@link all}. */
  floorIndex(offset: number): number {
    const segments = this.#all;
    const last = segments.length - 1;
    if (offset >= segments[last].baseOffset) return last;
    return Math.max(0, partitionPoint(segments, ({ baseOffset }) => baseOffset <= offset) - 1);
  }

  /** Makes `segment` the active one. */
  append(segment: Segment): void {
    assert(segment.baseOffset === this.#active.endOffset, "a new segment begins at the log end offset");
    assertOrdered([this.#active, segment]);
    this.#all = [...this.#all, segment];
    this.#active = segment;
  }

  /** Takes the sealed segments `old` out, and puts `replacements` in the place of the first of them. */
  replace(old: readonly Segment[], replacements: readonly Segment[]): void {
    const gone = new Set(old);
    const all = this.#all.flatMap((segment) => segment === old[0] ? replacements : gone.has(segment) ? [] : segment);
    assert(all.length === this.#all.length - old.length + replacements.length, "only live segments are replaced");
    assert(all.at(-1) === this.#active, "the active segment is never replaced");
    assertOrdered(all);
    this.#all = all;
    this.#changes++;
  }

  /** Switches a sealed segment between the volume and the object store; see {@link Segment.switchTo}. */
  move(segment: Segment, ...place: Parameters<Segment["switchTo"]>): Promise<void> {
    this.#changes++;
    return segment.switchTo(...place);
  }

  /** Runs `work`, which replaces the files of sealed segments. Only one swap may run at a time. */
  async swap(work: () => Promise<void>): Promise<void> {
    assert(this.#swap === null, "one swap of segments runs at a time");
    const done = Promise.withResolvers<void>();
    this.#swap = done.promise;
    try {
      await work();
    } finally {
      this.#swap = null;
      this.#changes++;
      done.resolve();
    }
  }
}

function assertOrdered(segments: readonly Segment[]): void {
  assert(segments.length > 0, "a log has a segment");
  for (let at = 1; at < segments.length; at++) {
    assert(segments[at].baseOffset > segments[at - 1].baseOffset, "the base offsets of segments increase");
    assert(segments[at].epoch >= segments[at - 1].epoch, "the epochs of segments never decrease");
  }
}
