/** The receipt of an erasure. It is meant to be filed, so it has offsets, and neither the filter nor any content. */

import { counted } from "../../../base/counted.ts";
import { tableLines, timeText } from "../../../base/text_table.ts";
import { partitionKey } from "../../../partition_state.ts";
import type { Erased } from "../erase_requests.ts";
import type { Copies } from "./remaining_copies.ts";

export interface Receipt extends Copies {
  /** When the erasure ended, in ms since 1970. */
  readonly erasedMs: number;
  /** The principal, as the brokers know it. */
  readonly user: string;
  readonly clusterId: string;
  /** Whether every record was searched, and no live file has the bytes any more. */
  readonly isComplete: boolean;
  readonly undecodedRecords: number;
  /** Only those from which something went. */
  readonly partitions: readonly Erased[];
}

export function recordCount(partitions: readonly Erased[]): number {
  return partitions.reduce((sum, { offsets }) => sum + offsets.length, 0);
}

/** Formats ascending offsets: `3`, `7-9`. */
export function offsetRanges(offsets: readonly number[]): string[] {
  const ranges: [first: number, last: number][] = [];
  for (const offset of offsets) {
    const last = ranges.at(-1);
    if (last?.[1] === offset - 1) last[1] = offset;
    else ranges.push([offset, offset]);
  }
  return ranges.map(([first, last]) => first === last ? `${first}` : `${first}-${last}`);
}

export function cutFileLines(partitions: readonly Erased[], fate: "is removed" | "was removed"): string[] {
  return partitions.flatMap((one) =>
    one.cutFiles.map((name) => `${partitionKey(one)}: the file ${name}, which a repair had set aside, ${fate}.`)
  );
}

/** Returns a name for the receipt's file. That of a user may have any character. */
export function receiptName({ erasedMs, user, clusterId }: Receipt): string {
  const parts = [new Date(erasedMs).toISOString().replaceAll(":", ""), user.replace(/^User:/, ""), clusterId];
  return `receipt-${parts.map((part) => part.replace(/[^\p{L}\p{N}.@-]/gu, "_").slice(0, 40)).join("-")}.txt`;
}

export function receiptLines(
  { erasedMs, user, clusterId, isComplete, partitions, copies, unchecked }: Receipt,
): string[] {
  const rows = partitions.filter(({ offsets }) => offsets.length > 0)
    .map(({ topic, partition, offsets }) => [topic, partition, offsets.length, offsetRanges(offsets).join(",")]);
  const erased = counted(recordCount(partitions), "record");
  const paragraphs = [
    [
      isComplete ? `Erased ${erased}.` : `The erasure is incomplete. It has covered at least ${erased}.`,
      `Done at ${timeText(erasedMs)} by ${user} in cluster ${clusterId}.`,
    ],
    copies.length === 0 ? [] : [
      "These copies may still have the bytes. The dates hold while the cluster runs with its present settings.",
      ...tableLines(
        ["COPY", "NAME", "ERASED RECORDS", "OTHER RECORDS", "EXPIRES", "TO REMOVE IT NOW"],
        copies.map(({ kind, name, servesErased, hasUnsearched, expiresMs, command }) => [
          kind,
          name,
          servesErased ? "may be served" : "never served",
          hasUnsearched ? "not searched" : "none",
          expiresMs === null ? "no date" : timeText(expiresMs),
          command,
        ]),
      ),
      ...copies.some(({ hasUnsearched }) => hasUnsearched)
        ? ["Records that only a copy has were not searched. If you bring that copy back, erase again."]
        : [],
      ...new Set(copies.flatMap(({ notes }) => notes)),
    ],
    [
      ...copies.length + unchecked.length === 0 ? ["kaas knows of no other copy."] : [],
      ...unchecked.map((text) => `The list of copies is incomplete: ${text}.`),
      "Topics that you may not describe, standbys, and copies that clients or the storage system have made are never listed.",
    ],
    // These can be many, and must not push the copies out of sight.
    rows.length === 0 ? [] : tableLines(["TOPIC", "#PARTITION", "#RECORDS", "OFFSETS"], rows),
    cutFileLines(partitions, "was removed"),
  ];
  return paragraphs.flatMap((lines) => lines.length === 0 ? [] : ["", ...lines]).slice(1);
}
