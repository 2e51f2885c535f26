/**
 * A promotion or a restore passes a repository to another site, and begins a new *timeline*, as in PostgreSQL. Backups
 * and incremental backups have their timeline in their names, so nothing that the old site still writes is mistaken for
 * the new site's.
 *
 * Each *attempt* at such a switch has a number that is never used again, and that becomes the number of the timeline:
 *
 *     promotions/<n>.request      what the new site wants of the old site; renewed while the attempt runs
 *     promotions/<n>.answer       the old site's answer
 *     promotions/<n>.done         the *decision*: promoted or cancelled; written once, conditionally
 *     promotions/<n>.heartbeat    written by the timeline's owner every minute; repeats where the timeline begins
 *
 * Either site may cancel, and the conditional write lets only one decision stand. So the old site continues or the new
 * site starts, and never both.
 *
 * The old site looks for a request after it has decided to delete something, and before it deletes. The new site writes
 * its request before it chooses a backup. So the old site deletes only what that backup does not need.
 */

import * as z from "zod";

/**
 * Where a timeline branches off its parent: the base backup and the last incremental backup that were restored. With
 * `timeline` 2 and `increment` 500, incremental backups up to 500 are read from earlier timelines, and those from 501
 * on from timeline 2.
 */
const branchSchema = z.object({ timeline: z.int(), backupId: z.string(), increment: z.int() });
/** The branches that lead to a timeline, oldest first. Empty for the first timeline. */
export type Lineage = readonly z.infer<typeof branchSchema>[];

export const timelineSchema = z.object({
  number: z.int(),
  /** The ID of the promotion that began the timeline, by which a site recognizes its own promotion. */
  id: z.string().optional(),
  lineage: z.array(branchSchema),
  /** When the promotion took place, in wall-clock ms. */
  beganMs: z.number(),
});
export type Timeline = z.infer<typeof timelineSchema>;

export const FIRST_TIMELINE: Timeline = { number: 0, lineage: [], beganMs: 0 };

const logEndSchema = z.object({
  endOffset: z.int(),
  /** The transactions that were open, and that the new site has aborted. */
  aborted: z.array(z.object({ producerId: z.int(), firstOffset: z.int() })),
  /** The offset ranges that could not be restored, because their objects were missing or damaged. */
  lost: z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })).optional(),
});
/** What a restore has kept of a partition. */
export type LogEnd = z.infer<typeof logEndSchema>;

export const promotionSchema = branchSchema.extend({
  id: z.string(),
  /**
   * The earlier branches of the lineage. Version 0.2.0 always continued the latest timeline, and did not record these.
   */
  ancestors: z.array(branchSchema).optional(),
  beganMs: z.number().optional(),
  /** The new site has all that was acknowledged before this wall-clock time. */
  takenMs: z.number(),
  /** Whether the new site has everything that the old site ever acknowledged. */
  isLossless: z.boolean(),
  /** The end offset, aborted transactions and lost offsets of each restored log, by `<topic id>/<partition>`. */
  logs: z.record(z.string(), logEndSchema),
  /**
   * The schema IDs that the new site has, by context, as inclusive ranges: IDs 1, 2, 3 and 7 are `[[1, 3], [7, 7]]`.
   */
  schemaIds: z.record(z.string(), z.tuple([z.int(), z.int()]).array()).default({}),
});
export type Promotion = z.infer<typeof promotionSchema>;

const cancellationSchema = z.object({ timeline: z.int(), id: z.undefined().optional(), isCancelled: z.literal(true) });

const stepSchema = z.enum(["answer", "prepare", "stop"]);
/**
 * What the new site asks of the old site. `answer`: only show that it is alive. `prepare`: bring the object store up to
 * date, and continue serving. `stop`: acknowledge nothing more, and upload the rest.
 */
export type SwitchStep = z.infer<typeof stepSchema>;

const requestSchema = z.object({
  /** The ID of the promotion, which the answer repeats. */
  id: z.string(),
  step: stepSchema,
  /** The keys of the objects that the new site has found missing or damaged. */
  lost: z.array(z.string()),
  /**
   * Counts the renewals of the request. The old site cancels the attempt when the count stops rising. Null disables
   * that: without conditional writes in the object store, a cancellation and a promotion could both succeed.
   */
  renewals: z.int().nullable(),
});

const answerSchema = z.object({
  id: z.string(),
  step: stepSchema,
  /** The number of the incremental backup that covers all acknowledged writes, unless `problem` is set. */
  increment: z.int().optional(),
  problem: z.string().optional(),
});

const heartbeatSchema = z.object({
  timeline: timelineSchema,
  /** In wall-clock ms. */
  writtenMs: z.number(),
  isStopped: z.boolean(),
  /** The URL of the new repository, if the cluster (or a copy of its data folder) now makes its backups elsewhere. */
  movedTo: z.string().optional(),
  /**
   * The latest base backup and the last incremental backup. Together they hold all that was acknowledged before
   * `currentMs`.
   */
  backupId: z.string(),
  increment: z.int(),
  currentMs: z.number(),
  /** Changes when records have been erased, so that a standby need not list `erasures/` in each round. */
  erasedMs: z.number().optional(),
});

/** The schemas of the objects in `promotions/`, by the suffix of their key. */
export const switchSchemas = {
  request: requestSchema,
  answer: answerSchema,
  done: z.union([promotionSchema, cancellationSchema]),
  heartbeat: heartbeatSchema,
};
export type SwitchObjects = { [Kind in keyof typeof switchSchemas]: z.infer<(typeof switchSchemas)[Kind]> };
export type SwitchRequest = SwitchObjects["request"];
export type SwitchAnswer = SwitchObjects["answer"];
export type Decision = SwitchObjects["done"];
export type Heartbeat = SwitchObjects["heartbeat"];

export const PROMOTIONS = "promotions/";
export const HEARTBEAT_MS = 60_000;

export function promotionKey(number: number, kind: keyof SwitchObjects): string {
  return `${PROMOTIONS}${timelineText(number)}.${kind}`;
}

/** Pads a timeline's number with zeros, so that keys sort in numeric order. */
export function timelineText(timeline: number): string {
  return String(timeline).padStart(6, "0");
}

export function timelineOf(backupId: string): number {
  return Number(/^t(\d+)-/.exec(backupId)?.[1] ?? 0);
}

/**
 * Returns the timeline that a promotion begins.
 * @param before the lineage of the previous timeline; used for a promotion of version 0.2.0, which has no `ancestors`
 */
export function timelineBegunBy(promotion: Promotion, before: Lineage = []): Timeline {
  const { timeline, id, backupId, increment, ancestors = before, takenMs, beganMs = takenMs } = promotion;
  return { number: timeline, id, beganMs, lineage: [...ancestors, { timeline, backupId, increment }] };
}

/**
 * Returns whether a base backup belongs to a timeline or its past. If timeline 1 was restored from backup 7 of timeline
 * 0, then backups up to 7 of timeline 0 belong to its past, and backup 8 does not.
 */
export function isInLineage(backupId: string, lineage: Lineage): boolean {
  const own = timelineOf(backupId);
  const isOfAncestor = own === 0 || lineage.some(({ timeline }) => timeline === own);
  return isOfAncestor && lineage.every((branch) => own >= branch.timeline || backupId <= branch.backupId);
}

/** Distinguishes an idle cluster from one that is stopped, dead or has left. @param nowMs wall-clock time */
export function ownerState(heartbeat: Heartbeat | undefined, nowMs: number) {
  if (heartbeat === undefined) return { state: "unknown", text: "no cluster has reported to this repository" } as const;
  const { movedTo, isStopped, writtenMs } = heartbeat;
  const time = new Date(writtenMs).toISOString();
  if (movedTo) {
    return {
      state: "moved",
      text: `the cluster, or a copy of its folder, has continued its backups in ${movedTo}`,
    } as const;
  }
  if (isStopped) return { state: "stopped", text: `the cluster was shut down at ${time}` } as const;
  return nowMs - writtenMs < 3 * HEARTBEAT_MS
    ? { state: "running", text: `the cluster was running at ${time}` } as const
    : {
      state: "silent",
      text: `the cluster is down or cannot reach the object store, and has not reported since ${time}`,
    } as const;
}
