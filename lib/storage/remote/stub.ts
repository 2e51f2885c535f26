/**
 * A *stub*, `<stem>.remote`, stands in for a sealed segment's .log file whose bytes are in an object store. The indexes
 * stay on the volume. Where a crash has left both files, the .log file counts.
 */

import * as z from "zod";
import { parseSegmentFileName, segmentFileName, stemOfFile } from "../../partition_state.ts";
import { DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { extentSchema } from "./extent.ts";

/** The result of checking a segment's batches during its upload; see `RecordCheck`. kaas 0.1.0 made no such check. */
export const checkedRecordsSchema = z.object({
  /** The segment's end offset at the time of the upload. */
  endOffset: z.int(),
  gaps: z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })),
  maxTimestamp: z.number(),
  /** Set if the batches were not checked. `maxTimestamp` is then an upper bound. */
  isAssumed: z.boolean().optional(),
});
export type CheckedRecords = z.infer<typeof checkedRecordsSchema>;

export const stubSchema = z.object({
  /** The object store of the extents. */
  url: z.string(),
  extents: z.array(extentSchema),
  /** When the .log file was last written, in wall-clock ms. */
  modifiedMs: z.number(),
  records: checkedRecordsSchema.optional(),
  /** `Fingerprint.sum` of the segment. Absent if a restore wrote the stub. */
  sum: z.int().optional(),
  /** The segment's `VerifiedTimes`, so that retention needs no download. Absent if a restore wrote the stub. */
  tiered: z.object({ maxTimestamp: z.number(), hasUntimedBatches: z.boolean(), hasWrongTimestamps: z.boolean() })
    .optional(),
});
export type Stub = z.infer<typeof stubSchema>;

/** Returns the stub's path or name for that of a .log file. */
export function stubPathOf(logPath: string): string {
  return segmentFileName(stemOfFile(logPath), "remote");
}

export function isStubName(name: string): boolean {
  return parseSegmentFileName(name)?.suffix === "remote";
}

export function stubFile(disk: ReadOnlyDisk, path: string): JsonFile<Stub> {
  return new JsonFile(disk, path, stubSchema.parse, { isCompact: true });
}

/** @throws {DiskError} `"io"` if the stub is damaged */
export async function readStub(disk: ReadOnlyDisk, path: string): Promise<Stub> {
  const { kind, value } = await stubFile(disk, path).read();
  if (value === undefined) throw new DiskError(kind === "missing" ? "not-found" : "io", `read the ${kind} stub`, path);
  return value;
}
