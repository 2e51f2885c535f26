/**
 * Remembers which dead letters of a group still have to be sent back, in two groups on the dead-letter topic:
 *
 * - The start offsets of the share group `GROUP.redrive` are behind the letters that were looked at. They never expire.
 * - The consumer group `GROUP.redrive.held` lists those of them that could not be sent. Its offset is the first such
 *   letter. Its metadata has the lengths of the runs of offsets from there that are held and not held, in turn: `2,1,5`.
 *   If these offsets expire or are deleted, the letters are given up.
 */

import { CommandFailure } from "../../../base/command_errors.ts";
import { contains, intersection, type OffsetRange, rangesFrom, union } from "../../../base/offset_range.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { commitOffsets, committedOffsets } from "../groups.ts";
import { setStartOffsets, sharePositions } from "./share_offsets.ts";

export interface Position extends TopicPartition {
  readonly offset: number;
}

/** A letter that was looked at, and whether it has to be looked at again. */
export interface Outcome extends Position {
  readonly isHeld: boolean;
}

interface PartitionProgress {
  /** The first letter that no run has looked at. */
  seenEnd: number;
  /** Sorted. A range can span the letters of other groups. */
  held: readonly OffsetRange[];
}

/** The default of `offset.metadata.max.bytes`. */
const MAX_METADATA_BYTES = 4096;
/** A committed offset that counts as none. */
const NO_OFFSET = -1;

/** The progress of the redrives of one group. Methods throw `BrokerRefusal` or `CommandFailure`. */
export class RedriveProgress {
  readonly #partitions = new Map<number, PartitionProgress>();
  /** The partitions whose held letters differ from the saved ones. */
  readonly #changed = new Set<number>();

  private constructor(private readonly client: ClusterClient, private readonly groupId: string) {}

  static async load(client: ClusterClient, groupId: string, deadLetterTopic: string): Promise<RedriveProgress> {
    const progress = new RedriveProgress(client, groupId);
    const isOfTopic = ({ topic }: TopicPartition) => topic === deadLetterTopic;
    for (const one of (await sharePositions(client, seenGroupOf(groupId))).filter(isOfTopic)) {
      progress.#of(one).seenEnd = one.offset;
    }
    for (const one of (await committedOffsets(client, heldGroupOf(groupId))).filter(isOfTopic)) {
      progress.#of(one).held = parseRuns(Number(one.offset), one.metadata);
    }
    return progress;
  }

  /** Returns the offset of a partition's first letter that has to be sent. */
  startOf(key: TopicPartition): number {
    const { seenEnd, held } = this.#of(key);
    return Math.min(seenEnd, held.at(0)?.firstOffset ?? Infinity);
  }

  /** Takes note of a partition's log end, behind which a restore of the topic can have left the progress. */
  endsAt(end: Position): void {
    const progress = this.#of(end);
    progress.seenEnd = Math.min(progress.seenEnd, end.offset);
  }

  stateOf(letter: Position): "new" | "held" | "sent" {
    const { seenEnd, held } = this.#of(letter);
    if (letter.offset >= seenEnd) return "new";
    return held.some((range) => contains(range, letter.offset)) ? "held" : "sent";
  }

  /** Takes note of consecutive letters of the group. Those that were sent earlier count as not held. */
  record(outcomes: readonly Outcome[]): void {
    for (const [partition, letters] of Map.groupBy(outcomes, ({ partition }) => partition)) {
      const progress = this.#of(letters[0]);
      const runs = letters.flatMap(({ offset, isHeld }, at) =>
        isHeld ? { firstOffset: offset, endOffset: letters[at + 1]?.isHeld ? letters[at + 1].offset : offset + 1 } : []
      );
      if (runs.length + progress.held.length === 0) continue;
      const before = intersection(progress.held, { firstOffset: 0, endOffset: letters[0].offset });
      progress.held = union([...before, ...runs, ...rangesFrom(progress.held, letters.at(-1)!.offset + 1)]);
      this.#changed.add(partition);
      if (runsText(progress.held).length <= MAX_METADATA_BYTES) continue;
      const group = heldGroupOf(this.groupId);
      throw new CommandFailure(`too many dead letters are held back: send them, or delete the group ${group}`);
    }
  }

  /** Saves what was recorded, and that all letters before `positions` were looked at. Durable when it resolves. */
  async save(positions: readonly Position[]): Promise<void> {
    // The held letters come first: a letter that counts as seen and is not held is never sent.
    const commits = positions.filter(({ partition }) => this.#changed.delete(partition)).map((one) => {
      const { held } = this.#of(one);
      return { ...one, offset: held.at(0)?.firstOffset ?? NO_OFFSET, metadata: runsText(held) };
    });
    if (commits.length > 0) await commitOffsets(this.client, heldGroupOf(this.groupId), commits);
    const seen = positions.map((one) => ({ ...one, offset: Math.max(one.offset, this.#of(one).seenEnd) }));
    await setStartOffsets(this.client, seenGroupOf(this.groupId), seen);
  }

  #of({ partition }: TopicPartition): PartitionProgress {
    if (!this.#partitions.has(partition)) this.#partitions.set(partition, { seenEnd: 0, held: [] });
    return this.#partitions.get(partition)!;
  }
}

function seenGroupOf(groupId: string): string {
  return `${groupId}.redrive`;
}

export function heldGroupOf(groupId: string): string {
  return `${groupId}.redrive.held`;
}

function runsText(held: readonly OffsetRange[]): string {
  const bounds = held.flatMap(({ firstOffset, endOffset }) => [firstOffset, endOffset]);
  return bounds.slice(1).map((bound, at) => bound - bounds[at]).join();
}

/** Any client with Read on the group can have written `text`. */
function parseRuns(firstOffset: number, text: string): OffsetRange[] {
  const held: OffsetRange[] = [];
  for (const [at, length] of (text.match(/\d{1,15}/g) ?? []).map(Number).entries()) {
    if (at % 2 === 0) held.push({ firstOffset, endOffset: firstOffset + length });
    firstOffset += length;
  }
  return held;
}
