/** The file sets of this session's WAL that still exist, and the logs that may need their entries there. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { assert } from "../../base/errors.ts";
import type { EntriesNeeded, LeftEntries } from "./wal_files.ts";
import { ASKED_AT_ONCE, type WalFolder } from "./wal_folder.ts";
import type { LogInSet, WalLog } from "./wal_log.ts";
import type { WalWriter } from "./wal_writer.ts";

interface SessionSet extends Pick<WalWriter, "logs" | "isReusable"> {
  readonly isOpen: boolean;
}

export class SessionSets {
  /** By sequence number. They do not refer to the writers, so that those buffers can be freed. */
  readonly #sets = new Map<number, SessionSet>();

  constructor(private readonly walId: string) {}

  opened({ sequence, logs }: WalWriter): void {
    this.#sets.set(sequence, { logs, isReusable: false, isOpen: true });
  }

  closed({ sequence, logs, isReusable }: WalWriter): void {
    this.#sets.set(sequence, { logs, isReusable, isOpen: false });
  }

  has(sequence: number): boolean {
    return this.#sets.has(sequence);
  }

  areNeeded({ sequence, logId }: LeftEntries): boolean {
    return this.#sets.get(sequence)?.logs.has(logId) ?? false;
  }

  /** Drops the references to a closed log to free its memory, since its entries may outlive it by a long time. */
  forget({ id, label, flushedOffset }: WalLog): void {
    for (const { logs } of this.#sets.values()) {
      const inSet = logs.get(id);
      if (inSet !== undefined) inSet.log = { label, flushedOffset };
    }
  }

  /**
   * Forgets the logs of a set that have been written back, and removes the set if none is left.
   * @param wantsSpares whether another set is sure to follow, which can reuse the files
   * @throws {DiskError}
   */
  async removeIfWrittenBack(folder: WalFolder, sequence: number, wantsSpares: boolean): Promise<void> {
    const set = this.#sets.get(sequence);
    if (set === undefined) return;
    for (const [id, inSet] of set.logs) if (!needsWriteBack(inSet)) set.logs.delete(id);
    if (set.logs.size > 0) return;
    assert(!set.isOpen, "the set that takes commits is not removed");
    await folder.remove(sequence, set.isReusable && wantsSpares);
    this.#sets.delete(sequence);
  }

  /**
   * Forgets the logs that no takeover needs, such as those of purged topics, and returns the sequence numbers up to
   * `last`. That takes no reading of the files.
   */
  async dropUnneeded(last: number, areNeeded: EntriesNeeded): Promise<number[]> {
    const sets = [...this.#sets].filter(([sequence]) => sequence <= last);
    for (const [sequence, { logs }] of sets) {
      await mapLimited([...logs], ASKED_AT_ONCE, async ([logId, inSet]) => {
        const entries = { ...inSet.log.label, walId: this.walId, logId, sequence };
        if (needsWriteBack(inSet) && !await areNeeded(entries)) logs.delete(logId);
      });
    }
    return sets.map(([sequence]) => sequence);
  }
}

export function needsWriteBack({ log, endOffset }: LogInSet): boolean {
  return log.flushedOffset < endOffset;
}
