/**
 * A *standby* keeps a local copy (a `Mirror`) of what a restore would read. The standby only reads the object store,
 * and does not keep backups from expiring: after downtime, it continues with the best backup that exists then.
 *
 * Most rounds only get three keys: the next incremental backup, the heartbeat and the decision of the next promotion.
 * That avoids listings, which cost twelve times as much. Anything unexpected leads to a full assessment of the
 * repository; see `../assessment.ts`.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import { errorText } from "../../base/observability/logger.ts";
import { ignoreLost, isLost } from "../../storage/remote/object_store.ts";
import { compactJson } from "../../volume/disk/json_file.ts";
import { type Fence, FencedError } from "../../volume/fence.ts";
import type { Assessment, RecoveryPoint } from "../assessment.ts";
import { Chain } from "../increments/chain.ts";
import { type Increment, INCREMENTS, numberOfIncrement } from "../increments/increment.ts";
import { mirrorErasures } from "../repository/erasure_sync.ts";
import { Mirror } from "../repository/mirror.ts";
import { SharedProgress } from "../repository/progress.ts";
import { type Heartbeat, ownerState, promotionKey, PROMOTIONS } from "../repository/promotions.ts";
import { backupKey, Repository, REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { limitStoreGarbage, StoreWork } from "../store_work.ts";
import { isComplete, verdictLines } from "../verdict.ts";
import { type KnownBlocks, MirrorUpdate } from "./mirror_update.ts";
import { cancelPromotion } from "./promotion.ts";
import {
  fenceStandby,
  mirrorFolder,
  type StandbyState,
  standbyStateFile,
  type StandbyVolume,
} from "./standby_state.ts";

/**
 * While nothing changes, assessments are at least this far apart, and take at most {@link ASSESSED_FRACTION} of the
 * time. Both limits bound their cost.
 */
const MIN_ASSESSMENT_MS = 120_000;
const ASSESSED_FRACTION = 1 / 200;

/** How far the standby has copied the repository. */
interface Position {
  readonly chain: Chain;
  readonly timeline: number;
  /** The number of the next attempt at a promotion, for whose decision the standby polls. */
  attempt: number;
  last?: Increment;
}

/** Keeps one mirror up to date. Calls must not overlap. */
export class Standby {
  /** The cluster's time, in wall-clock ms, up to which the mirror has everything; null before the first such point. */
  pointMs: number | null = null;
  /** The start of the last round that caught up with the object store, in monotonic ms. The lag counts from here. */
  currentMs: number;
  /** Why the last round failed; null if it succeeded. */
  problem: string | null = null;
  /** Counts the bytes of segments that were downloaded or found present. */
  readonly progress = new SharedProgress();
  readonly #known: KnownBlocks = new Map();
  #heartbeat: Heartbeat | undefined;
  #fence: Fence | null = null;
  /** The backup that is completely mirrored. */
  #mirroredId = "";
  #position: Position | null = null;
  #nextAssessmentMs = -Infinity;

  private constructor(
    private readonly volume: StandbyVolume,
    private readonly stores: StoreWork,
    private readonly repository: Repository,
    private readonly mirror: Mirror,
  ) {
    this.currentMs = volume.clock.monotonicMs();
  }

  /** @param url the repository in the standby's state */
  static async open(volume: StandbyVolume, url: string): Promise<Standby> {
    const mirror = new Mirror(volume, mirrorFolder(volume));
    const stores = new StoreWork(volume, volume.access, { mirror });
    return new Standby(volume, stores, await stores.repository(url), mirror);
  }

  /** Whether the backed-up cluster is running, stopped, silent or has moved, according to its last heartbeat. */
  get owner(): ReturnType<typeof ownerState> {
    return ownerState(this.#heartbeat, this.volume.clock.wallMs());
  }

  /** Runs one round. Resolves to false once the folder has been promoted. Never rejects. */
  async follow(): Promise<boolean> {
    const { clock, logger } = this.volume;
    const startMs = clock.monotonicMs();
    const file = standbyStateFile(this.volume);
    using _ = limitStoreGarbage(clock, this.volume.access);
    try {
      const state = await file.readOrThrow();
      if (state === null) return false;
      if (state.attempt) await this.#resume(state.attempt);
      this.#fence ??= await fenceStandby(this.volume, async () => (await file.read()).value?.attempt === undefined);
      await this.#fence.check();
      const isRoutine = this.problem === null && startMs < this.#nextAssessmentMs && await this.#followIncrements();
      if (!isRoutine) await this.#catchUp(this.#fence, { ...state, attempt: undefined });
      if (this.problem !== null) logger.info("following again");
      this.problem = null;
      this.currentMs = startMs;
    } catch (error) {
      if (error instanceof FencedError) this.#fence = null;
      this.problem = errorText(error, { forPeople: true });
      logger.warn("not following", { problem: this.problem });
    }
    return true;
  }

  /** Cleans up after this folder's promotion was cancelled or another site won. Throws on any other or no outcome. */
  async #resume({ id, number }: NonNullable<StandbyState["attempt"]>): Promise<void> {
    const decision = number === undefined ? undefined : await this.repository.switchObject(number, "done");
    if (decision === undefined || decision.id === id) {
      throw new Error(`a promotion has begun; if it was interrupted, run "kaas promote" again, or add --cancel`);
    }
    await cancelPromotion(this.volume);
    this.#fence = null;
  }

  /**
   * Copies the new incremental backups. Resolves to false if a full assessment is needed, as after a new base backup, a
   * promotion or a lost object.
   */
  async #followIncrements(): Promise<boolean> {
    const { repository } = this;
    const position = this.#position!;
    const { chain, timeline, attempt } = position;
    const heartbeat = await repository.switchObject(timeline, "heartbeat");
    if (heartbeat?.movedTo || (heartbeat?.backupId ?? "") > chain.backup.id) return false;
    if (await repository.switchObject(attempt, "done")) return false;
    if (heartbeat?.erasedMs !== this.#heartbeat?.erasedMs) await mirrorErasures(repository, this.mirror.objects);
    const lastNumber = () => position.last?.number ?? chain.after;
    try {
      for (;;) {
        await this.#copyIncrements(position, lastNumber() + 1);
        const { takenMs, gaps, latestBackupId = "" } = position.last!;
        if (Object.keys(gaps).length > 0 || latestBackupId > chain.backup.id) return false;
        this.pointMs = takenMs;
      }
    } catch (error) {
      if (!isLost(error)) throw error;
      const isEnd = error.problem === "missing" && repository.keyOf(error) === chain.keyOf(lastNumber() + 1);
      if (!isEnd || (heartbeat?.increment ?? 0) > lastNumber()) return false;
    }
    this.pointMs = Math.max(this.pointMs!, heartbeat?.currentMs ?? 0);
    await this.#keepHeartbeat(heartbeat);
    return true;
  }

  /**
   * Assesses the repository, and mirrors the best point. An object that a download finds damaged leads to another try.
   */
  async #catchUp(fence: Fence, state: StandbyState): Promise<void> {
    const { volume, volume: { clock }, stores, repository } = this;
    const suspects = new Set(state.lost);
    const startMs = clock.monotonicMs();
    const { open, next } = await stores.history(state.url);
    const found = await stores.assess(state.url, { readBytes: 0, suspects: [...suspects] }, new SharedProgress());
    const tookMs = clock.monotonicMs() - startMs;
    this.#heartbeat = found.owner.heartbeat;
    if (typeof found.best === "string") throw new Error(found.best);
    const failed = await this.#mirror(fence, found, found.best, open ?? next);
    const lost = [...new Set([...found.losses.map(({ key }) => key), ...failed.map((one) => repository.keyOf(one))])];
    if (lost.join() !== state.lost?.join()) {
      if (lost.length > 0) {
        volume.logger.warn("the object store has lost objects", { objects: lost.length, first: lost[0] });
      }
      await standbyStateFile(volume).write(fence, { ...state, lost });
    }
    const isNews = failed.some((one) => !suspects.has(repository.keyOf(one)));
    if (isNews) return await this.#catchUp(fence, { ...state, lost: [...new Set([...suspects, ...lost])] });
    if (this.#mirroredId === found.best.backup.id || isComplete(found.best)) this.pointMs = found.best.takenMs;
    if (!isComplete(found.best)) throw new Error(verdictLines(found).join("\n"));
    this.#nextAssessmentMs = clock.monotonicMs() + Math.max(MIN_ASSESSMENT_MS, tookMs / ASSESSED_FRACTION);
  }

  /**
   * Copies a recovery point into the mirror. Resolves to the errors for objects that could not be read. The former base
   * backup is removed only if there are none, so that a promotion can still use it.
   */
  async #mirror(fence: Fence, { owner }: Assessment, point: RecoveryPoint, attempt: number) {
    const { repository, mirror, mirror: { objects }, progress } = this;
    const { url: _, ...backup } = point.backup;
    const chain = new Chain(repository, backup, point.lineage);
    const before = this.#position;
    const isSame = before?.chain.backup.id === backup.id && before.timeline === owner.number;
    const position = this.#position = isSame ? { ...before, attempt } : { chain, timeline: owner.number, attempt };
    const update = backup.id === this.#mirroredId
      ? undefined
      : new MirrorUpdate({ fence, repository, mirror, progress, known: this.#known });
    await mirrorErasures(repository, objects);
    const failed = await update?.run(backup) ?? [];
    await this.#copyIncrements(position, point.increment).catch((error) => {
      if (!isLost(error)) throw error;
      failed.push(error);
    });
    const decisionKey = promotionKey(owner.number, "done");
    const decision = owner.heartbeat ? undefined : await repository.json(decisionKey).catch(ignoreLost);
    if (decision) await objects.put(decisionKey, compactJson(decision));
    await this.#keepHeartbeat(owner.heartbeat);
    if (update === undefined || failed.length > 0) return failed;

    await objects.put(backupKey(backup.id), compactJson(backup));
    const keysIn = async (folder: string) => (await objects.list(folder)).map((name) => folder + name);
    const isFollowed = (key: string) => {
      const number = numberOfIncrement(key.slice(INCREMENTS.length));
      return number > chain.after && key.startsWith(chain.keyOf(number));
    };
    const replaced = [
      ...(await keysIn("backups/")).filter((key) => key !== backupKey(backup.id)),
      ...(await keysIn(INCREMENTS)).filter((key) => !isFollowed(key)),
      ...(await keysIn(PROMOTIONS)).filter((key) => parseInt(key.slice(PROMOTIONS.length)) !== owner.number),
    ];
    await mapLimited(replaced, REQUESTS_AT_ONCE, (key) => objects.delete(key));
    await update.removeUnused();
    this.#mirroredId = backup.id;
    return failed;
  }

  async #copyIncrements(position: Position, last: number): Promise<void> {
    for await (const increment of position.chain.increments({ previous: position.last, last, readsAll: true })) {
      for await (const { key, object } of increment.readParts()) await this.mirror.objects.put(key, object);
      position.last = increment;
    }
  }

  /**
   * Copies the heartbeat into the mirror. If the object store is unavailable, a promotion learns from this copy which
   * timeline the mirror has, and how recent it is.
   */
  async #keepHeartbeat(heartbeat: Heartbeat | undefined): Promise<void> {
    if (heartbeat === undefined) return;
    this.#heartbeat = heartbeat;
    const key = promotionKey(heartbeat.timeline.number, "heartbeat");
    const bytes = compactJson(heartbeat);
    const kept = await this.mirror.objects.get(key).catch(ignoreLost);
    if (kept?.join() !== bytes.join()) await this.mirror.objects.put(key, bytes);
  }
}
