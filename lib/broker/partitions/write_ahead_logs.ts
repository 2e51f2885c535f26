/** The write-ahead logs of this broker's current session, one in each data folder. */

import type { Membership, MembershipListener } from "../../cluster/membership/membership.ts";
import type { CommitBarrier } from "../../storage/commit_barrier.ts";
import type { FolderResources } from "../../storage/log/resources.ts";
import { type WAL_LIMITS, WalCounters, WriteAheadLog } from "../../storage/wal/write_ahead_log.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import type { Platform } from "../../volume/platform.ts";

/** The broker whose node ID and epoch name its write-ahead logs. */
export interface WalOwner extends Pick<Membership, "nodeId" | "listen"> {
  /** Null between sessions. */
  readonly record: { readonly epoch: number } | null;
}

export interface WriteAheadLogsOptions {
  readonly guardedDisk: GuardedDisk;
  readonly membership: WalOwner;
  readonly barrier: CommitBarrier;
  readonly resources: FolderResources;
  readonly limits: typeof WAL_LIMITS;
}

/** The write-back counts as behind for this long after commits have waited for it. */
const BEHIND_MS = 10_000;

export class WriteAheadLogs implements MembershipListener {
  /** By data folder. */
  readonly current = new Map<string, WriteAheadLog>();
  /** Called with a data folder whose WAL has files that only a sweep can free. */
  onLeftovers: ((dataFolder: string) => void) | undefined;
  readonly #counters = new Map<string, WalCounters>();

  constructor(private readonly platform: Platform, private readonly options: WriteAheadLogsOptions) {
    options.membership.listen(this);
  }

  /** Returns the WAL of a data folder, which has no files before it is needed; undefined between sessions. */
  in(dataFolder: string): WriteAheadLog | undefined {
    const { guardedDisk, barrier, membership: { nodeId, record }, resources: { handles } } = this.options;
    if (this.current.has(dataFolder) || record === null) return this.current.get(dataFolder);
    const space = guardedDisk.spaceAt(dataFolder);
    const wal = new WriteAheadLog({
      ...this.platform,
      dataFolder,
      nodeId,
      brokerEpoch: record.epoch,
      handles,
      barrier,
      limits: this.options.limits,
      counters: this.#countersOf(dataFolder),
      roomBytes: () => space.roomBytes,
      onLeftovers: () => this.onLeftovers?.(dataFolder),
    });
    this.current.set(dataFolder, wal);
    return wal;
  }

  /** Describes the WAL of a data folder, for metrics and health checks. */
  statusOf(dataFolder: string) {
    const counters = this.#countersOf(dataFolder);
    return {
      ...counters,
      sizeBytes: this.current.get(dataFolder)?.sizeBytes ?? 0,
      isBehind: this.platform.clock.monotonicMs() - counters.throttledAtMs < BEHIND_MS,
    };
  }

  /** The first failed assertion in the WALs of each data folder. */
  get violations(): string[] {
    return [...this.#counters.values()].flatMap(({ violation }) => violation ?? []);
  }

  async sessionLost(): Promise<void> {
    const ended = [...this.current.values()];
    this.current.clear();
    await Promise.all(ended.map((wal) => wal.abandon()));
  }

  #countersOf(dataFolder: string): WalCounters {
    if (!this.#counters.has(dataFolder)) this.#counters.set(dataFolder, new WalCounters());
    return this.#counters.get(dataFolder)!;
  }
}
