/**
 * A promotion passes a repository to another site, and begins the next *timeline*, as in PostgreSQL. Backups and increments
 * have their timeline in their names, so nothing that the old site still writes is ever read. These objects stay for good:
 *
 *     promotions/<timeline>.begun      tells the old site to stop
 *     promotions/<timeline>.drained    the old site's answer: the increment that has all that it acknowledged
 *     promotions/<timeline>.done       where the former timeline ends; written conditionally, which decides who wins
 *
 * The old site looks for `begun` after it has decided to delete something, and before it deletes. The new site writes
 * `begun` before it chooses a backup. So the old site deletes only what that backup does not need.
 */

import { Buffer } from "node:buffer";
import * as z from "zod";
import { type ObjectStore, StoreError } from "../../storage/remote/object_store.ts";
import { withoutChecksum } from "../../volume/disk/json_checksum.ts";

const logEndSchema = z.object({
  endOffset: z.int(),
  /** The transactions that were open, and that the new site has aborted. */
  aborted: z.array(z.object({ producerId: z.int(), firstOffset: z.int() })),
  /** The offsets that the store had lost. */
  lost: z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })).optional(),
});
/** What a restore has kept of a partition. */
export type LogEnd = z.infer<typeof logEndSchema>;

const promotionSchema = z.object({
  timeline: z.int(),
  /** Lets the winner recognize its own promotion. */
  id: z.string(),
  /** Of the new site. */
  clusterId: z.string().optional(),
  /** The last backup and the last increment of the timelines before. */
  backupId: z.string(),
  increment: z.int(),
  /** The new site has all that was acknowledged before this wall-clock time. */
  takenMs: z.number(),
  /** Whether the old site has acknowledged nothing else. */
  isLossless: z.boolean(),
  /** By `<topic id>/<partition>`. */
  logs: z.record(z.string(), logEndSchema),
  /** The first and the last of each run of schema IDs that the new site has, by context. */
  schemaIds: z.record(z.string(), z.tuple([z.int(), z.int()]).array()).default({}),
});
export type Promotion = z.infer<typeof promotionSchema>;

export function promotionKey(timeline: number, stage: "begun" | "drained" | "done"): string {
  return `promotions/${timelineText(timeline)}.${stage}`;
}

/** Sorts as the numbers do. */
export function timelineText(timeline: number): string {
  return String(timeline).padStart(6, "0");
}

export function timelineOf(backupId: string): number {
  return Number(/^t(\d+)-/.exec(backupId)?.[1] ?? 0);
}

/** @throws {StoreError} */
export async function readPromotion(store: ObjectStore, key: string): Promise<Promotion> {
  const body = withoutChecksum(await store.get(key));
  if (body === null) throw new StoreError("damaged", `${store.url}/${key}`, "wrong checksum");
  return promotionSchema.parse(JSON.parse(`${Buffer.from(body)}}`));
}
