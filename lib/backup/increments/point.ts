/** Follows the incremental backups after a base backup to a *point*: the state of the cluster at one moment. */

import { intersection } from "../../base/offset_range.ts";
import type { TopicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { partitionKey } from "../../partition_state.ts";
import { ignoreLost, isLost, type LostObjectError } from "../../storage/remote/object_store.ts";
import {
  type Coverage,
  type Gap,
  isHole,
  partitionsOf,
  readCoverage,
  readTopics,
  renamedAsLost,
} from "../repository/layout.ts";
import type { Verification } from "../repository/verification.ts";
import { isAmongAttempts } from "./attempts.ts";
import type { Chain } from "./chain.ts";
import { continues, EMPTY_LOG } from "./chain_end.ts";
import { type Increment, type LogChange, logKey } from "./increment.ts";

export interface Point extends Pick<Increment, "number" | "takenMs" | "latestBackupId"> {
  readonly topics: readonly TopicDefinition[];
  /** The records that the point lacks. */
  readonly gaps: readonly Gap[];
  /** The error for the missing or damaged object that ended the search early, if any. */
  readonly loss: LostObjectError | undefined;
  /** The bytes that were not read, and are assumed intact because the object store lists their objects. */
  readonly unreadBytes: number;
}

export interface PointQuery {
  /** End at the last incremental backup taken up to this time, in wall-clock ms. Default: no limit. */
  readonly untilMs?: number | undefined;
  /** The number of the last incremental backup to consider. Default: the last that the object store lists. */
  readonly last?: number | undefined;
  /** The number of an incremental backup that is known to have been written. */
  readonly expected?: number | undefined;
  /** Selects the last point that has such a topic, if there is such a point. */
  readonly hasTopic?: ((topic: TopicDefinition) => boolean) | undefined;
  /** How many bytes to read and verify; see `VerificationScope`. */
  readonly readBytes: number;
  readonly suspects?: readonly string[] | undefined;
  /** What is wrong with the base backup itself. */
  readonly verified?: Verification | undefined;
}

/**
 * Returns the last point that matches. A lost incremental backup is no error, and ends the search.
 * @throws {StoreError}
 */
export async function findPoint(chain: Chain, query: PointQuery): Promise<Point> {
  const { repository, backup } = chain;
  const { untilMs = Infinity, hasTopic, suspects = [] } = query;
  let topics = await readTopics(repository, backup);
  const logs = new LogEnds(topics, await readCoverage(repository, backup), query.verified);
  let found = { number: chain.after, takenMs: backup.takenMs, latestBackupId: backup.id as string | undefined, topics };
  let leftOut: Increment["gaps"] = {};
  let leftBytes = query.readBytes;
  let unreadBytes = 0;
  let loss: LostObjectError | undefined;
  try {
    const listed = await chain.list();
    const last = lastNumberOf(chain, listed.last, query);
    // Up to this number, a time that is too late is known to come from a wrong clock.
    let correction = 0;
    let reachedMs = backup.takenMs > untilMs ? -Infinity : backup.takenMs;
    for await (const increment of chain.increments({ last, readsAll: leftBytes === Infinity })) {
      const { number, takenMs, latestBackupId, parts } = increment;
      if (takenMs > untilMs && number > correction) {
        correction = await findCorrection(chain, increment, { fromMs: reachedMs, untilMs, last }) ?? 0;
        if (correction === 0) break;
      }
      if (takenMs <= untilMs) reachedMs = takenMs;
      const bytes = parts.reduce((sum, { length }) => sum + length, 0);
      const isDoubted = parts.some(({ key }) => !listed.keys.has(key) || suspects.includes(key));
      if (leftBytes > 0 || isDoubted) await Array.fromAsync(increment.readParts(), () => {});
      else unreadBytes += bytes;
      leftBytes -= bytes;
      topics = topicsAfter(topics, increment);
      const isWanted = hasTopic === undefined || topics.some(hasTopic);
      if (!isWanted || isAmongAttempts(increment.id, backup.chain!.earlierIds)) continue;
      for (const change of increment.changes().logs) if (!increment.gaps[change.key]) logs.apply(change);
      found = { number, takenMs, latestBackupId, topics };
      leftOut = increment.gaps;
    }
  } catch (error) {
    if (!isLost(error)) throw error;
    loss = error;
  }
  return { ...found, gaps: logs.gaps(found.topics, leftOut), loss, unreadBytes };
}

/**
 * Returns whether the incremental backups lead to a wanted time, although their base backup's time is outside the span.
 * The base backup was then made with a wrong clock.
 * @param query its `fromMs` is the latest time of an earlier base backup that is not too late
 * @throws {StoreError}
 */
export async function leadsIntoSpan(
  chain: Chain,
  query: Pick<PointQuery, "last" | "expected"> & Pick<Span, "fromMs" | "untilMs">,
): Promise<boolean> {
  const last = lastNumberOf(chain, query.last ?? (await chain.list()).last, query);
  const outside = { number: chain.after, takenMs: chain.backup.takenMs };
  return await findCorrection(chain, outside, { ...query, last }) !== undefined;
}

function lastNumberOf(
  { backup }: Chain,
  listed: number,
  { last, expected = 0 }: Pick<PointQuery, "last" | "expected">,
): number {
  return backup.chain === undefined ? 0 : last ?? Math.max(listed, expected);
}

/** The times that are wanted, in wall-clock ms, and the number of the last incremental backup to consider. */
interface Span {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly last: number;
}

/**
 * Returns the number of the first incremental backup after a point outside the span, whose time is within the span
 * again. For example, the times are 10:00, next year, 10:05: a restore to 10:10 must pass the second. A time before
 * `fromMs` does not count, since there it is the later clock that was wrong.
 */
async function findCorrection(
  chain: Chain,
  outside: Pick<Increment, "number" | "takenMs">,
  { fromMs, untilMs, last }: Span,
): Promise<number | undefined> {
  if (outside.takenMs > untilMs) {
    // Normally the clock has never gone back, which one request shows.
    const end = last > outside.number ? await chain.read(last).catch(ignoreLost) : undefined;
    if (end === undefined || end.takenMs >= outside.takenMs) return undefined;
  }
  for (let number = outside.number + 1; number <= last; number++) {
    const { takenMs } = await chain.read(number);
    if (fromMs <= takenMs && takenMs <= untilMs) return number;
  }
}

interface LogEnd {
  startOffset: number;
  endOffset: number;
  /** Why the log lacks its newest records; undefined if the log is up to date. */
  cause?: Gap["cause"] | undefined;
  readonly holes: Gap[];
  /** Whether the base backup's description of the log is lost, so that no incremental backup can continue the log. */
  readonly isUnreadable: boolean;
}

/** Tracks the offsets that each partition would have after replaying the incremental backups seen so far. */
class LogEnds {
  readonly #logs = new Map<string, LogEnd>();

  constructor(
    topics: readonly TopicDefinition[],
    coverage: Coverage,
    verified: Verification | undefined,
  ) {
    const known = [...coverage.gaps.filter((gap) => !isHole(gap)), ...verified?.gaps ?? []];
    const gaps = Map.groupBy(known, partitionKey);
    const lostPaths = new Set(verified?.losses.flatMap(({ paths }) => paths));
    for (const { topic: { name, topicId }, index } of partitionsOf(topics)) {
      const [startOffset, endOffset] = coverage.offsets[topicId]?.[index] ?? [0, 0];
      const own = gaps.get(partitionKey({ topic: name, partition: index })) ?? [];
      const cause = own.find((gap) => !isHole(gap))?.cause;
      const isUnreadable = lostPaths.has(partitionKey({ topic: name, partition: index }));
      this.#logs.set(logKey(topicId, index), {
        startOffset,
        endOffset,
        cause,
        holes: own.filter(isHole),
        isUnreadable,
      });
    }
  }

  apply(change: LogChange): void {
    const log = this.#logs.get(change.key) ?? { ...EMPTY_LOG, holes: [], isUnreadable: false } as LogEnd;
    this.#logs.set(change.key, log);
    if (log.isUnreadable || !continues(change, log.endOffset)) {
      log.cause ??= "unreadable";
      return;
    }
    log.cause = undefined;
    log.startOffset = Math.max(log.startOffset, change.startOffset);
    log.endOffset = Math.max(log.endOffset, change.endOffset);
  }

  /** Returns the offsets that a replay would lack. @param leftOut the gaps of the last incremental backup */
  gaps(topics: readonly TopicDefinition[], leftOut: Increment["gaps"]): Gap[] {
    return partitionsOf(topics).flatMap(({ topic: { name, topicId }, index }) => {
      const named = { topic: name, partition: index };
      const log = this.#logs.get(logKey(topicId, index));
      const kept = { firstOffset: log?.startOffset ?? 0, endOffset: Infinity };
      const holes = (log?.holes ?? []).flatMap(({ firstOffset, endOffset, cause }): Gap[] =>
        endOffset === null
          ? [{ ...named, firstOffset, endOffset, cause }]
          : intersection([{ firstOffset, endOffset }], kept).map((range) => ({ ...named, ...range, cause }))
      );
      const cause = leftOut[logKey(topicId, index)] ?? log?.cause;
      return cause ? [...holes, { ...named, firstOffset: log?.endOffset ?? 0, endOffset: null, cause }] : holes;
    });
  }
}

/**
 * Applies the topic changes of an incremental backup. If a topic was recreated without a recorded deletion, the old
 * topic has vanished from the volume, and is kept under another name.
 */
function topicsAfter(before: TopicDefinition[], { topics, deletedIds }: Increment): TopicDefinition[] {
  if (topics.length + deletedIds.length === 0) return before;
  const replaced = new Set([...deletedIds, ...topics.map(({ topicId }) => topicId)]);
  const names = new Set(topics.map(({ name }) => name));
  const others = before.filter(({ topicId }) => !replaced.has(topicId));
  return [...others.map((topic) => names.has(topic.name) ? renamedAsLost(topic) : topic), ...topics];
}
