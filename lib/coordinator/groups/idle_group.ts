/** What remains in memory of a group without members or changes in flight. The journal has the rest. */

import type { Clock } from "../../base/clock.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { DurableOffsets, type PackedOffsets } from "./durable_offsets.ts";
import type { AnyGroup } from "./group_types.ts";
import { Departures, type PackedDepartures } from "./offset_retention.ts";

export class IdleGroup {
  readonly offsetCount: number;
  /** As JSON, the index of the offsets and the departures take a fifth of the memory of their objects. */
  readonly #packed: string;

  constructor(
    readonly type: AnyGroup["type"],
    readonly protocolType: string,
    offsets: DurableOffsets,
    departures: Departures,
  ) {
    this.offsetCount = offsets.size;
    this.#packed = JSON.stringify([offsets.pack(), departures.pack()]);
  }

  /** True if the group has offsets in a topic, and possibly if it once had. Much cheaper than {@link unpack}. */
  mayHaveTopic(topic: string): boolean {
    return this.#packed.includes(`"${topic}"`);
  }

  unpack(groupId: string, journal: Journal, clock: Clock): { offsets: DurableOffsets; departures: Departures } {
    const [offsets, departures]: [PackedOffsets, PackedDepartures] = JSON.parse(this.#packed);
    return { offsets: DurableOffsets.unpack(groupId, journal, offsets), departures: new Departures(clock, departures) };
  }
}
