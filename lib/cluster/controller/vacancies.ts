/** Tells new leaders, through the assignment, when and how the former leadership of their partitions ended. Pure. */

import { type Assignment, leadershipKey, type PartitionAssignment, type Vacancy } from "../membership/assignment.ts";

/** How long later assignments repeat a vacancy, because a broker may skip versions. */
const REPEATED_MS = 2000;

/** The vacancies of the assignment that is being planned. */
export class Vacancies {
  readonly #added = new Map<string, Vacancy>();

  constructor(private readonly previous: Assignment | null, private readonly wallMs: number) {}

  /** Notes that the leadership of `entry` ended at `sinceMs`, if that time is known. */
  add(
    entry: PartitionAssignment,
    cause: "handover" | "failover" | "stall",
    sinceMs: number | undefined,
    syncedOffset?: number,
  ): void {
    if (sinceMs === undefined) return;
    const key = `${cause} ${sinceMs}`;
    if (!this.#added.has(key)) this.#added.set(key, { cause, sinceMs, assignedMs: this.wallMs, ended: [] });
    const vacancy = this.#added.get(key)!;
    vacancy.ended.push(leadershipKey(entry));
    if (syncedOffset !== undefined) (vacancy.syncedOffsets ??= {})[leadershipKey(entry)] = syncedOffset;
  }

  list(): Vacancy[] {
    const recent = this.previous?.vacancies?.filter(({ assignedMs }) =>
      Math.abs(this.wallMs - assignedMs) < REPEATED_MS
    );
    return [...recent ?? [], ...this.#added.values()];
  }
}
