/**
 * Finds the timelines of a repository, and the attempts at a promotion; see `../repository/promotions.ts`. A timeline
 * is recognized by its heartbeat, its decision or the names of its backups, so one lost object does not hide it.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import {
  FIRST_TIMELINE,
  type Heartbeat,
  promotionKey,
  PROMOTIONS,
  type Timeline,
  timelineBegunBy,
  timelineOf,
  timelineText,
} from "../repository/promotions.ts";
import { type Repository, REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { decodeIncrement, INCREMENTS, numberOfIncrement } from "./increment.ts";

export interface FoundTimeline extends Timeline {
  readonly heartbeat?: Heartbeat | undefined;
}

export interface History {
  /** Oldest first. The last belongs to the repository's owner. */
  readonly timelines: readonly FoundTimeline[];
  /** The number of the last attempt that was cancelled, or 0. */
  readonly lastCancelled: number;
  /** The number of the attempt that awaits its decision. */
  readonly open: number | undefined;
  /** The number for a new attempt. */
  readonly next: number;
}

/** A `catch` handler, which rethrows the failures of reads that must not be passed over. */
type Skip = (error: unknown) => void;

/** @throws {StoreError} */
export async function readHistory(repository: Repository, skip: Skip = ignoreLost): Promise<History> {
  const keys = new Set((await repository.list(PROMOTIONS)).map((name) => PROMOTIONS + name));
  const attempts = [...keys].map((key) => parseInt(key.slice(PROMOTIONS.length))).filter(Number.isInteger);
  const numbers = [...new Set([0, ...attempts])];
  const read = <Kind extends "heartbeat" | "done">(number: number, kind: Kind) =>
    keys.has(promotionKey(number, kind))
      ? repository.switchObject(number, kind).catch((error) => void skip(error))
      : undefined;
  const records = await mapLimited(numbers, REQUESTS_AT_ONCE, async (number) => {
    const heartbeat = await read(number, "heartbeat");
    return { number, heartbeat, decision: heartbeat ? undefined : await read(number, "done") };
  });
  const timelines: FoundTimeline[] = [];
  let lastCancelled = 0;
  for (const { number, heartbeat, decision } of records) {
    if (heartbeat) timelines.push({ ...heartbeat.timeline, heartbeat });
    else if (number === 0) timelines.push(FIRST_TIMELINE);
    else if (decision?.id !== undefined) timelines.push(timelineBegunBy(decision, timelines.at(-1)!.lineage));
    else if (decision) lastCancelled = number;
  }
  const unrecorded = await findUnrecorded(repository, timelines.at(-1)!, skip);
  if (unrecorded) timelines.push(unrecorded);
  const last = numbers.at(-1)!;
  const owner = timelines.at(-1)!.number;
  const isOpen = last > owner && keys.has(promotionKey(last, "request")) && !keys.has(promotionKey(last, "done"));
  return { timelines, lastCancelled, open: isOpen ? last : undefined, next: Math.max(last, owner) + 1 };
}

/**
 * Finds a timeline after `known` whose heartbeat and decision are lost, by the names of its backups. The timeline's
 * first incremental backup shows where it branched off.
 */
async function findUnrecorded(repository: Repository, known: Timeline, skip: Skip): Promise<Timeline | undefined> {
  const later = timelineText(known.number + 1);
  const increments = (await repository.list(INCREMENTS, later)).filter((name) => /^\d+-\d+$/.test(name));
  const backups = await repository.list("backups/", `t${later}`);
  const number = Math.max(known.number, ...backups.map(timelineOf), parseInt(increments.at(-1) ?? "0"));
  if (number === known.number) return undefined;
  const name = increments.find((name) => parseInt(name) === number);
  const bytes = name && await repository.store.get(INCREMENTS + name).catch(skip);
  const first = bytes ? await Promise.try(decodeIncrement, bytes).catch(() => undefined) : undefined;
  const branch = first && timelineOf(first.backupId) < number
    ? { timeline: number, backupId: first.backupId, increment: numberOfIncrement(name!) - 1 }
    : { timeline: number, backupId: "", increment: 0 };
  return { number, lineage: [...known.lineage, branch], beganMs: first?.takenMs ?? known.beganMs };
}
