/**
 * Empties the WAL files that a crash, a deletion or a stuck partition has left. Each node sweeps its own WAL folders, and
 * the lowest live node those of the nodes that are down. While nothing is left, the volume is not asked.
 */

import { KeyedMutex } from "../../../base/async/mutex.ts";
import { onTicks, type Timer } from "../../../base/clock.ts";
import { errorText } from "../../../base/observability/logger.ts";
import type { LeaseWatch } from "../../../cluster/lease/lease_watch.ts";
import type { BrokerRecord } from "../../../cluster/membership/broker_record.ts";
import type { Membership } from "../../../cluster/membership/membership.ts";
import { isFormat2File } from "../../../storage/migrations/format_2_wal.ts";
import { allFilesOf, type EntriesNeeded, readWalFolder, walFolderOf } from "../../../storage/wal/wal_files.ts";
import { WalFolder } from "../../../storage/wal/wal_folder.ts";
import { FencedError } from "../../../volume/fence.ts";
import type { WriteAheadLogs } from "../write_ahead_logs.ts";
import { walNeeds, type WalNeedsOptions } from "./wal_needs.ts";

const SWEEP_INTERVAL_MS = 10_000;
/** A stopping broker replays the entries of deleted topics for this long. Thousands would outlast its shutdown. */
const LAST_REPLAYS_MS = 10_000;

export interface WalSweeperOptions extends WalNeedsOptions {
  readonly dataFolders: readonly string[];
  readonly membership: Membership;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly wals: WriteAheadLogs;
}

export class WalSweeper {
  /** The session epoch at which each WAL folder had nothing left. */
  readonly #emptyAt = new Map<string, number>();
  /** By data folder, so that a hung folder does not hold up the others. */
  readonly #sweeping = new KeyedMutex();
  #timers: Timer[] = [];
  #failures = 0;
  /** Monotonic. */
  #replayUntilMs = Infinity;

  constructor(private readonly options: WalSweeperOptions) {}

  start(): void {
    const { clock, dataFolders, wals } = this.options;
    wals.onLeftovers = (dataFolder) => {
      if (!this.#sweeping.isBusy(dataFolder)) void this.#sweep(dataFolder, []);
    };
    this.#timers = dataFolders.map((dataFolder) => {
      let downBefore: readonly number[] = [];
      return onTicks(clock, SWEEP_INTERVAL_MS, () => {
        // Sweep a node's WAL only after it has been down for a whole interval. By then, the new leaders of its
        // partitions may have replayed all entries.
        const down = this.#nodesToSweep();
        const due = down.filter(({ nodeId }) => downBefore.includes(nodeId));
        downBefore = down.map(({ nodeId }) => nodeId);
        return this.#sweep(dataFolder, due);
      });
    });
  }

  /** Sweeps once more, while partitions can still be opened. */
  async stop(): Promise<void> {
    this.options.wals.onLeftovers = undefined;
    for (const timer of this.#timers.splice(0)) timer.cancel();
    this.#replayUntilMs = this.options.clock.monotonicMs() + LAST_REPLAYS_MS;
    await this.sweepNow();
  }

  /** Sweeps all data folders. That opens the partitions of this broker whose records are in a left WAL. */
  async sweepNow(): Promise<void> {
    await Promise.all(this.options.dataFolders.map((dataFolder) => this.#sweep(dataFolder, this.#nodesToSweep())));
  }

  /** Empties this broker's WALs of all records so far that no takeover needs. Resolves to false after a failure. */
  async scrub(): Promise<boolean> {
    await Promise.all(this.options.wals.current.values().map((wal) => wal.scrub()));
    const failuresBefore = this.#failures;
    await this.sweepNow();
    return this.#failures === failuresBefore && this.options.membership.isValid();
  }

  /** Ends this session's WALs, once the partitions are closed. */
  async closeWals(): Promise<void> {
    const { options } = this;
    await Promise.all(Array.from(options.wals.current, ([folder, wal]) => wal.close(this.#needsIn(folder))));
  }

  #needsIn(dataFolder: string): EntriesNeeded {
    return walNeeds(this.options, dataFolder, () => this.options.clock.monotonicMs() > this.#replayUntilMs);
  }

  #nodesToSweep(): BrokerRecord[] {
    const { membership, brokers } = this.options;
    const others = brokers.observations().filter(({ record }) => record.nodeId !== membership.nodeId);
    if (others.some(({ alive, record }) => alive && record.nodeId < membership.nodeId)) return [];
    return others.filter(({ alive }) => !alive).map(({ record }) => record);
  }

  #sweep(dataFolder: string, down: readonly BrokerRecord[]): Promise<void> {
    const { logger, membership } = this.options;
    return this.#sweeping.run(dataFolder, async () => {
      for (const node of [membership.record, ...down]) {
        if (node === null || !membership.isValid()) return;
        await this.#sweepNode(dataFolder, node).catch((error) => {
          this.#failures++;
          if (error instanceof FencedError) return;
          logger.warn("write-ahead log could not be cleaned up", { folder: dataFolder, error: errorText(error) });
        });
      }
    });
  }

  async #sweepNode(dataFolder: string, { nodeId, epoch }: BrokerRecord): Promise<void> {
    const { options, options: { disk, membership, wals } } = this;
    const path = walFolderOf(dataFolder, nodeId);
    const own = nodeId === membership.nodeId ? wals.in(dataFolder) : undefined;
    if (own?.hasLeftovers) return await own.sweep(this.#needsIn(dataFolder));
    if (this.#emptyAt.get(path) === epoch) return;
    const listing = await readWalFolder(disk, path);
    if (allFilesOf(listing).length > 0 || listing.names.some(isFormat2File)) {
      if (own) await own.sweep(this.#needsIn(dataFolder));
      else {
        // Fence with the epoch of the node's ended session, so that its next session takes precedence over this sweep.
        await using folder = await WalFolder.acquire(options, path, epoch);
        if (await folder.sweep(() => true, this.#needsIn(dataFolder))) return;
      }
    }
    this.#emptyAt.set(path, epoch);
  }
}
