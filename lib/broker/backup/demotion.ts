/**
 * Ends a broker whose repository another site takes over; see `lib/backup/repository/promotions.ts`.
 *
 * 1. The broker *freezes*: it acknowledges nothing more, and leaves a durable mark for the other brokers and for later starts.
 * 2. The controller uploads a last increment, and tells the new site.
 * 3. The broker exits when that is done, or when the new site has not waited.
 */

import { Buffer } from "node:buffer";
import { type BackupState, backupStateFile, repositoryUrl } from "../../backup/backup_state.ts";
import { backupFolder, demotionMark } from "../../backup/paths.ts";
import { promotionKey } from "../../backup/repository/promotions.ts";
import type { Stores } from "../../backup/store_work.ts";
import { finishesWithin, onTicks, type Timer } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import { BrokerConfig } from "../../config/broker_config.ts";
import { CommitBarrier } from "../../storage/commit_barrier.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { FencedError } from "../../volume/fence.ts";
import type { Platform } from "../../volume/platform.ts";
import { FileWatch } from "../../volume/state/file_watch.ts";

const POLL_MS = 1000;
/** How long a start waits for the store's answer. */
const START_MS = 3000;
/** A frozen broker that cannot reach the store gives up after this time. */
const MAX_FROZEN_MS = 10 * 60_000;

interface DemotionOptions extends Platform {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly stores: Stores;
  readonly barrier: CommitBarrier;
  /** On the controller, resolves to the number of the increment that has all that the frozen cluster has acknowledged. */
  drain(): Promise<number | undefined>;
}

export class Demotion implements Component {
  readonly #ended = Promise.withResolvers<string>();
  readonly #stateFile: JsonFile<BackupState>;
  readonly #watch: FileWatch;
  #state: BackupState | undefined;
  #timers: Timer[] = [];
  /** Whether the new site was waiting at the last look. */
  #isAwaited = false;

  constructor(private readonly options: DemotionOptions) {
    const { disk, clock, dataFolder } = options;
    this.#stateFile = backupStateFile(disk, dataFolder);
    this.#watch = new FileWatch(disk, clock, [this.#stateFile.path, demotionMark(dataFolder)]);
  }

  /** Resolves with the reason when the broker has to exit. */
  get ended(): Promise<string> {
    return this.#ended.promise;
  }

  /** @throws {Error} if another site has taken over, unless that site still waits for the last increment */
  async start(): Promise<void> {
    const { clock, config, barrier } = this.options;
    const hasUrl = config.get("backup.url") !== null;
    await (hasUrl ? this.#checkVolume() : this.#checkMark()).catch(ignoreDiskError);
    // The store is asked again in a second, and a failure of the store is the backups' to report.
    await finishesWithin(clock, START_MS, this.#checkStore().catch(() => {}));
    if (barrier.isFrozen && !this.#isAwaited) throw new Error(this.#reason);
    if (!hasUrl) return;
    this.#timers.push(
      onTicks(clock, POLL_MS, () => this.#checkVolume().catch(ignoreDiskError)),
      onTicks(
        clock,
        () => barrier.isFrozen ? POLL_MS / 4 : POLL_MS,
        () => this.#checkStore().then(() => this.#drain()).catch(() => {}),
      ),
    );
  }

  stop(): void {
    const { barrier, dataFolder } = this.options;
    for (const timer of this.#timers) timer.cancel();
    this.#state = undefined;
    barrier.abort(new FencedError(dataFolder, "another site has been promoted"));
  }

  get #reason(): string {
    const { dataFolder } = this.options;
    return `another site has been promoted; see what only this site has with "kaas diverged --data ${dataFolder}", ` +
      `and follow the new site with "kaas standby ${this.#state?.url ?? "URL"} --data ${dataFolder}"`;
  }

  #checkVolume(): Promise<void> {
    return this.#watch.ifChanged(async () => {
      this.#state = (await this.#stateFile.read()).value;
      await this.#checkMark();
    });
  }

  async #checkMark(): Promise<void> {
    if (await exists(this.options.disk, demotionMark(this.options.dataFolder))) this.#freeze();
  }

  async #checkStore(): Promise<void> {
    const { disk, stores, config, dataFolder } = this.options;
    if (this.#state === undefined) return;
    const url = repositoryUrl(config, this.#state)!;
    const timeline = this.#state.timeline + 1;
    if (await stores.text(url, promotionKey(timeline, "begun")) === undefined || this.#state === undefined) return;
    this.#freeze();
    await createMarker(disk, demotionMark(dataFolder));
    await disk.syncFolder(backupFolder(dataFolder));
    const keys = (await stores.names(url, "promotions/")).map((name) => `promotions/${name}`);
    this.#isAwaited = !keys.includes(promotionKey(timeline, "drained")) &&
      !keys.includes(promotionKey(timeline, "done"));
    if (!this.#isAwaited) this.#ended.resolve(this.#reason);
  }

  #freeze(): void {
    const { clock, logger, barrier } = this.options;
    if (barrier.isFrozen) return;
    barrier.freeze();
    logger.warn("another site is being promoted; acknowledging nothing more");
    this.#timers.push(clock.schedule(MAX_FROZEN_MS, () => this.#ended.resolve(this.#reason)));
  }

  async #drain(): Promise<void> {
    const { stores, config, drain } = this.options;
    const state = this.#state;
    const number = state && this.#isAwaited ? await drain() : undefined;
    if (number === undefined) return;
    await stores.create(
      repositoryUrl(config, state!)!,
      promotionKey(state!.timeline + 1, "drained"),
      Buffer.from(`${number}`),
    );
  }
}
