/**
 * The old site's part in an attempt at a switch; see `lib/backup/repository/promotions.ts`.
 *
 * 1. Each broker polls for the next request, and answers that it is alive.
 * 2. Told to stop, the broker *freezes*: it acknowledges nothing more. A durable mark tells other brokers and later starts.
 * 3. The controller brings the object store up to date when it is asked to, and says how far.
 * 4. The broker exits if the attempt succeeds, and continues if it is cancelled. It cancels an attempt that was
 *    abandoned.
 */

import { type BackupState, backupStateFile, isSuperseded, repositoryUrl } from "../../backup/backup_state.ts";
import { attemptOfMark, backupFolder, demotionMark } from "../../backup/paths.ts";
import { promotionKey, type SwitchAnswer, type SwitchRequest } from "../../backup/repository/promotions.ts";
import type { Stores } from "../../backup/store_work.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { finishesWithin, onTicks, type Timer } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { CommitBarrier } from "../../storage/commit_barrier.ts";
import { ignoreDiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import type { JsonFile } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { FencedError } from "../../volume/fence.ts";
import type { Platform } from "../../volume/platform.ts";
import { FileWatch } from "../../volume/state/file_watch.ts";

const POLL_MS = 1000;
/** While an attempt is open. */
const QUICK_POLL_MS = 200;
/** A listing also finds a promotion whose request is lost. */
const LISTING_MS = 10 * 60_000;
/** How long a start waits for the object store's answer. */
const START_MS = 3000;
/** An attempt whose request is not renewed for this long has been abandoned. */
const LAPSE_MS = 30_000;
/** A frozen broker that cannot reach the object store gives up after this time. */
const MAX_CUT_OFF_MS = 10 * 60_000;

interface DemotionOptions extends Platform {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly stores: Stores;
  readonly barrier: CommitBarrier;
  /** On the controller, takes a step. Resolves to undefined on other brokers, and if the step should be tried again. */
  handOver(request: SwitchRequest, attempt: number): Promise<Pick<SwitchAnswer, "increment" | "problem"> | undefined>;
}

/** An attempt that awaits its decision. */
interface OpenAttempt {
  readonly number: number;
  /** The last step that this broker has answered. */
  answered?: SwitchRequest["step"];
  renewals?: number | null | undefined;
  /** Monotonic. */
  renewedMs: number;
}

export class Demotion implements Component {
  readonly #ended = Promise.withResolvers<string>();
  readonly #stateFile: JsonFile<BackupState>;
  readonly #watch: FileWatch;
  readonly #handingOver = new Mutex();
  readonly #timers: Timer[] = [];
  #state: BackupState | undefined;
  #open: OpenAttempt | undefined;
  /** The numbers of the next attempt, of the last whose mark this broker has made durable, and of the last cancelled. */
  #next = 0;
  #marked = 0;
  #lastCancelled = 0;
  #isSuperseded = false;
  #isStopped = false;
  /** These two are monotonic. */
  #nextListingMs = -Infinity;
  #reachedMs: number;

  constructor(private readonly options: DemotionOptions) {
    const { disk, clock, dataFolder } = options;
    this.#stateFile = backupStateFile(disk, dataFolder);
    this.#watch = new FileWatch(disk, clock, [this.#stateFile.path], (name) => attemptOfMark(name) > 0);
    this.#reachedMs = clock.monotonicMs();
  }

  /** Resolves with the reason when the broker has to exit. */
  get ended(): Promise<string> {
    return this.#ended.promise;
  }

  /** @throws {Error} if this site has been stopped, unless the attempt is still open */
  async start(): Promise<void> {
    const { clock, config, barrier } = this.options;
    const hasUrl = config.get("backup.url") !== null;
    await (hasUrl ? this.#checkVolume() : this.#checkMarks()).catch(ignoreDiskError);
    // The object store is asked again in a second, and the backups report its failures.
    await finishesWithin(clock, START_MS, this.#checkStore().catch(() => {}));
    if (barrier.isFrozen && this.#open === undefined) throw new Error(this.#reason);
    if (!hasUrl) return;
    this.#timers.push(
      onTicks(clock, POLL_MS, () => this.#checkVolume().catch(ignoreDiskError)),
      onTicks(
        clock,
        () => this.#open ? QUICK_POLL_MS : POLL_MS,
        () => this.#checkStore().catch(() => this.#noteOutage()),
      ),
    );
  }

  stop(): void {
    const { barrier, dataFolder } = this.options;
    for (const timer of this.#timers) timer.cancel();
    this.#isStopped = true;
    barrier.abort(new FencedError(dataFolder, "another site has been promoted"));
  }

  get #reason(): string {
    const { dataFolder } = this.options;
    if (!this.#isSuperseded) {
      return "this site has stopped for the promotion of another site, and backup.url does not say that the promotion " +
        "was cancelled; make that object store reachable, and start again";
    }
    return `another site has been promoted; see what only this site has with "kaas diverged --data ${dataFolder}", ` +
      `and follow the new site with "kaas standby ${this.#state?.url ?? "URL"} --data ${dataFolder}"`;
  }

  #checkVolume(): Promise<void> {
    return this.#watch.ifChanged(async () => {
      this.#state = (await this.#stateFile.read()).value;
      await this.#checkMarks();
    });
  }

  async #checkMarks(): Promise<void> {
    const attempt = Math.max(0, ...await this.#marks());
    if (attempt <= Math.max(this.#lastCancelled, this.options.barrier.frozenFor)) return;
    this.#freeze(attempt);
    this.#nextListingMs = -Infinity;
  }

  async #marks(): Promise<number[]> {
    const entries = await listIfExists(this.options.disk, backupFolder(this.options.dataFolder));
    return entries.map(({ name }) => attemptOfMark(name)).filter(Boolean);
  }

  async #checkStore(): Promise<void> {
    const { clock, stores, config, barrier } = this.options;
    if (this.#state === undefined || this.#isSuperseded) return;
    const url = repositoryUrl(config, this.#state)!;
    const hasNews = clock.monotonicMs() >= this.#nextListingMs ||
      await (this.#open
        ? stores.switchObject(url, this.#open.number, "done")
        : stores.switchObject(url, this.#next, "request"));
    // The backups may just have moved to another repository. Requests in the former one are not meant for this site.
    if (hasNews) await this.#checkVolume().catch(ignoreDiskError);
    if (this.#state === undefined || url !== repositoryUrl(config, this.#state)) return;
    if (hasNews) await this.#readHistory(url);
    this.#reachedMs = clock.monotonicMs();
    if (this.#open !== undefined) await this.#serve(url, this.#open);
    // The decision is damaged or gone. A site that was promoted writes its decision again.
    else if (barrier.isFrozen && !this.#isSuperseded && this.#timers.length > 0) this.#openAt(this.#next);
  }

  async #readHistory(url: string): Promise<void> {
    const { disk, clock, logger, stores, dataFolder, barrier } = this.options;
    // The other site may be able to read what this one cannot. Answer and stop all the same, or both sites would serve.
    const complete = await stores.history(url).catch(ignoreDiskError);
    const history = complete ?? await stores.readableHistory(url);
    if (this.#isStopped) return;
    if (isSuperseded(this.#state!, history)) {
      this.#isSuperseded = true;
      this.#open = undefined;
      await this.#stopFor(history.timelines.at(-1)!.number).catch(ignoreDiskError);
      return this.#ended.resolve(this.#reason);
    }
    this.#lastCancelled = Math.max(this.#lastCancelled, history.lastCancelled);
    this.#next = Math.max(history.next, this.#lastCancelled + 1);
    const isOpen = history.open !== undefined && history.open > this.#lastCancelled;
    if (isOpen) this.#openAt(history.open!);
    else this.#open = undefined;
    if (barrier.isFrozen && barrier.frozenFor <= this.#lastCancelled) {
      barrier.thaw();
      logger.warn("the promotion of another site was cancelled; acknowledging writes again");
    }
    for (const attempt of (await this.#marks()).filter((attempt) => attempt <= this.#lastCancelled)) {
      await disk.remove(demotionMark(dataFolder, attempt)).catch(ignoreNotFound);
      await disk.syncFolder(backupFolder(dataFolder));
    }
    this.#nextListingMs = complete ? clock.monotonicMs() + LISTING_MS : -Infinity;
  }

  #openAt(number: number): void {
    if (this.#open?.number !== number) this.#open = { number, renewedMs: this.options.clock.monotonicMs() };
  }

  async #serve(url: string, open: OpenAttempt): Promise<void> {
    const { clock, stores } = this.options;
    const request = await stores.switchObject(url, open.number, "request");
    // The object store has lost the decision on this site's own promotion, which the controller writes again.
    if (this.#isStopped || (request && request.id === this.#state?.takeover?.id)) return;
    if (request?.renewals !== open.renewals) {
      Object.assign(open, { renewals: request?.renewals, renewedMs: clock.monotonicMs() });
    }
    if (open.renewals !== null && clock.monotonicMs() - open.renewedMs > LAPSE_MS) {
      await stores.decide(url, { timeline: open.number, isCancelled: true });
      return await this.#readHistory(url);
    }
    if (request === undefined) return;
    const { id, step } = request;
    const key = promotionKey(open.number, "answer");
    if (open.answered === undefined) await stores.createJson(url, key, { id, step: "answer" });
    open.answered ??= "answer";
    if (step === "stop") await this.#stopFor(open.number);
    if (step === "answer" || step === open.answered || !this.#handingOver.isIdle) return;
    // A backup may take long, and the polls continue meanwhile.
    this.#handingOver.run(async () => {
      const outcome = await this.options.handOver(request, open.number);
      if (outcome === undefined) return;
      await stores.putJson(url, key, { id, step, ...outcome });
      open.answered = step;
    }).catch(() => {});
  }

  /** The mark is durable when this resolves. */
  async #stopFor(attempt: number): Promise<void> {
    const { disk, dataFolder } = this.options;
    this.#freeze(attempt);
    if (this.#marked === attempt) return;
    await createMarker(disk, demotionMark(dataFolder, attempt));
    await disk.syncFolder(backupFolder(dataFolder));
    this.#marked = attempt;
  }

  #freeze(attempt: number): void {
    const { clock, logger, barrier } = this.options;
    if (!barrier.isFrozen) {
      logger.warn("another site is being promoted; no longer acknowledging writes");
      this.#reachedMs = clock.monotonicMs();
    }
    barrier.freeze(attempt);
  }

  #noteOutage(): void {
    const { clock, barrier } = this.options;
    // Attempts may come and go meanwhile.
    this.#nextListingMs = -Infinity;
    if (barrier.isFrozen && clock.monotonicMs() - this.#reachedMs > MAX_CUT_OFF_MS) this.#ended.resolve(this.#reason);
  }
}
