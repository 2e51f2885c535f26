/** What a restore of the cluster changes in a group journal; see `lib/backup/generation.ts`. Pure. */

import type { JournalEntry } from "../../storage/journal/journal.ts";
import { DurableOffsets } from "./durable_offsets.ts";
import { classicGroupType } from "./entry_types.ts";
import { departuresEntry, offsetEntry, readEntry } from "./group_store.ts";
import { OffsetLedger } from "./offset_ledger.ts";
import { WHOLE_GROUP } from "./offset_retention.ts";

/**
 * Returns the entries that remove all members and end all transactions. The retention of offsets begins again at `nowMs`,
 * since no group could commit while its cluster was lost.
 * @param committing the producers whose pending offsets count
 * @throws {MalformedFrame}
 */
export function changesAfterRestore(
  entries: readonly JournalEntry[],
  committing: ReadonlySet<number>,
  nowMs: number,
): JournalEntry[] {
  const removals: JournalEntry[] = [];
  const groups = new Map<string, { readonly ledger: OffsetLedger; readonly producerIds: Set<number> }>();
  for (const entry of entries) {
    const stored = readEntry(entry);
    if (stored === null) continue;
    if ("memberId" in stored) removals.push({ key: entry.key, value: null });
    if (stored.kind === "group" && stored.group.members.length > 0) {
      const empty = { members: [], leaderId: null, protocolName: null, isRebalancing: false, emptySinceMs: nowMs };
      removals.push(classicGroupType.encode(stored, { ...stored.group, ...empty }));
    }
    if (stored.kind !== "offset" && stored.kind !== "pending-offset") continue;
    const { groupId, topic, partition } = stored;
    const group = groups.get(groupId) ??
      { ledger: new OffsetLedger(new DurableOffsets(groupId, null)), producerIds: new Set() };
    groups.set(groupId, group);
    const offset = { ...stored.offset, topic, partition, sinceMs: 0 };
    if (stored.kind === "offset") group.ledger.visible.set(offset);
    else {
      group.ledger.hold(stored.producerId, [offset]);
      group.producerIds.add(stored.producerId);
    }
  }
  const offsetChanges = groups.values().flatMap(({ ledger, producerIds }) => [
    ...producerIds.values().flatMap((id) => ledger.endTransaction(id, committing.has(id)).entries),
    departuresEntry(ledger.groupId, new Map([WHOLE_GROUP, ...ledger.topics()].map((topic) => [topic, nowMs]))),
  ]);
  return [...removals, ...offsetChanges];
}

/** Returns the entries that fit commits to logs which have lost their newest records. @throws {MalformedFrame} */
export function offsetsMovedBack(
  entries: readonly JournalEntry[],
  endOf: (topic: string, partition: number) => number,
): JournalEntry[] {
  return entries.map(readEntry).flatMap((stored) => {
    if (stored?.kind !== "offset") return [];
    const { groupId, topic, partition } = stored;
    const offset = endOf(topic, partition);
    if (offset === Infinity) return [];
    const moved = stored.offset.offset > offset && { offset, leaderEpoch: -1 };
    // The metadata of any commit may list later offsets as done, and those will be reused.
    return offsetEntry(groupId, topic, partition, { ...stored.offset, ...moved, metadata: "" });
  });
}
