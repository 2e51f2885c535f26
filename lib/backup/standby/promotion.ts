/**
 * Makes a standby's data folder the cluster, which takes the repository over. A restore is the same, for a standby that
 * has copied nothing yet. Each step is durable before the next:
 *
 * 1. Stop the standby, and ask whether the old site is alive; see `../repository/promotions.ts`.
 * 2. Assess the repository. An old site that has answered uploads whatever the object store lacks.
 * 3. Tell that site to stop, and wait for its last incremental backup.
 * 4. Write the data folder.
 * 5. Write the decision to the object store.
 * 6. Remove the standby's state. Only now can a broker start.
 *
 * A failure before step 5 cancels the attempt, so the old site and the standby continue. After a crash, the next
 * command does that first, or else finishes step 6.
 */

import { basename } from "node:path";
import { ACCEPT_DATA_LOSS } from "../../base/advice.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { brokersFolder } from "../../cluster/membership/membership.ts";
import { ignoreLost, StoreError } from "../../storage/remote/object_store.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { exists } from "../../volume/disk/exists.ts";
import { unfenced } from "../../volume/disk/json_file.ts";
import type { Fence } from "../../volume/fence.ts";
import { STANDBY_FOLDER, UNFINISHED_RESTORE } from "../../volume/layout.ts";
import { ownNames, removeOwnEntries } from "../../volume/own_entries.ts";
import type { Assessment, AssessmentQuery, PointChoice, RecoveryPoint } from "../assessment.ts";
import { type BackupState, foundBackup, isRepositoryName, promotionFile } from "../backup_state.ts";
import { findBackups } from "../catalog.ts";
import type { History } from "../increments/history.ts";
import { firstClaimOf } from "../ownership.ts";
import { Mirror } from "../repository/mirror.ts";
import {
  type Decision,
  isInLineage,
  ownerState,
  type Promotion,
  timelineBegunBy,
  timelineOf,
} from "../repository/promotions.ts";
import { backupKey, REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { requireEmpty, restoreCluster, type RestoreOptions, type RestoreReport } from "../restore.ts";
import type { RestoreSource } from "../restore_source.ts";
import { parseGiven } from "../restored_settings.ts";
import { type Stores, StoreWork } from "../store_work.ts";
import { isComplete, requirePoint, RESTORE_SAMPLE_BYTES, SAMPLE_BYTES } from "../verdict.ts";
import {
  fenceStandby,
  mirrorFolder,
  type StandbyState,
  standbyStateFile,
  type StandbyVolume,
} from "./standby_state.ts";
import { readSchemaIds } from "./stored_schemas.ts";
import { calledOff, SwitchAttempt } from "./switch_attempt.ts";

/** An old site that has answered gets at least this long for each further step. */
const STEP_MS = 120_000;
/** An old site that makes incremental backups gets this long for its first answer. */
const BUSY_SITE_MS = 10_000;

export interface PromotionOptions
  extends StandbyVolume, Omit<PointChoice, "topic">, Pick<RestoreOptions, "configs" | "progress"> {
  readonly acceptsLosses?: boolean | undefined;
  /** Whether to read and verify the whole backup before restoring it, instead of a sample. */
  readonly verifies?: boolean | undefined;
  /** How long to wait for the old site to respond. */
  readonly waitMs: number;
  /** The confirmation prompts to skip, because the operator has agreed in advance. */
  readonly confirmed?: "all" | "all but stopping a site" | undefined;
  /** The questions that a person has answered in an earlier attempt. */
  readonly answered?: readonly Subject[];
  /** Asks a person. @throws {CommandFailure} unless they agree */
  requireConsent(question: string): void;
}

export interface PromotionReport extends RestoreReport {
  /**
   * `stopped`: the old site answered, and was told to stop. `silent`: it did not answer. `unasked`: the object store
   * was unavailable. Absent if the restore made a separate cluster, as a drill does.
   */
  readonly oldSite?: "stopped" | "silent" | "unasked";
  /** Whether this folder has all that the old site has acknowledged. */
  readonly isLossless?: boolean;
}

/**
 * Restores the repository at or below `store` into an empty folder, and takes that repository over.
 * @throws the errors of {@link promote}
 */
export async function restore(options: PromotionOptions, store: string): Promise<PromotionReport> {
  const { disk, dataFolder } = options;
  const file = standbyStateFile(options);
  const finished = (await file.read()).value?.isRestore && await cancelPromotion(options);
  if (finished) return finished;
  if (await exists(disk, file.path)) throw new CommandFailure(`${dataFolder} belongs to a standby; use kaas promote`);
  await requireEmpty(options);
  const url = await findBackups(new StoreWork(options, options.access), store, options.id);
  // Taking over needs the original name, `<cluster id>.<suffix>`. If renamed, restore without becoming the owner.
  if (!isRepositoryName(basename(url))) return await restoreApart(options, { url }, { dataFolder, isDrill: false });
  return await promote(options, { url, isRestore: true });
}

/**
 * Restores a separate cluster into `dataFolder`, and leaves both sites as they are.
 * @param store where the repository is. Default: the folder of `options` is a standby's, whose copies are used
 * @throws the errors of {@link promote}
 */
export async function drill(options: PromotionOptions, dataFolder: string, store?: string): Promise<PromotionReport> {
  await requireEmpty({ ...options, dataFolder });
  const stores = new StoreWork(options, options.access);
  const state = store === undefined ? await readState(options) : { url: await findBackups(stores, store, options.id) };
  const mirror = store === undefined ? new Mirror(options, mirrorFolder(options)) : undefined;
  return await restoreApart(options, state, { dataFolder, isDrill: true, mirror });
}

async function restoreApart(
  options: PromotionOptions,
  state: StandbyState,
  { dataFolder, isDrill, mirror }: { dataFolder: string; isDrill: boolean; mirror?: Mirror | undefined },
): Promise<PromotionReport> {
  const sources = await Sources.open(options, state, mirror);
  const point = requirePoint(await sources.assess(), options.acceptsLosses);
  return await restoreCluster({ ...options, dataFolder, stores: sources.stores, point, isDrill });
}

/**
 * Promotes a standby's folder, by the steps at the top of this file.
 * @param first the initial state, for a restore into a folder that is not a standby's yet
 * @throws {CommandFailure} @throws {KafkaError} for invalid `configs` @throws {DiskError}
 */
export async function promote(options: PromotionOptions, first?: StandbyState): Promise<PromotionReport> {
  parseGiven(options.configs);
  const folder = await PromotedFolder.open(options, first);
  const finished = await folder.settle({ isForced: options.acceptsLosses });
  if (finished) return finished;
  try {
    return await new Promoter(options, folder).run();
  } catch (error) {
    // The promotion may have succeeded despite the error, if the decision was written and only the response was lost.
    const finished = await folder.settle({ isLast: true }).catch((cause) => {
      throw folder.state.attempt?.report ? cause : error;
    });
    if (finished) return finished;
    if (error instanceof LateAnswer) return await promote({ ...options, waitMs: STEP_MS }, first);
    if (!(error instanceof Question)) throw error;
    // Prompt the operator only now that the attempt is cancelled. A running attempt could expire during the prompt.
    options.requireConsent(`${error.message} Go on?`);
    return await promote({ ...options, answered: [...options.answered ?? [], error.subject] }, first);
  }
}

/**
 * Cancels an unfinished promotion at both sites. If the object store already records it as successful, finishes it
 * instead, and resolves to its report.
 * @throws {CommandFailure} @throws {DiskError}
 */
export async function cancelPromotion(volume: StandbyVolume): Promise<PromotionReport | undefined> {
  return await (await PromotedFolder.open(volume)).settle({ isLast: true, mustReachStore: true });
}

async function readState(volume: StandbyVolume): Promise<StandbyState> {
  const { value } = await standbyStateFile(volume).read();
  if (value !== undefined && !value.isRewinding) return value;
  throw new CommandFailure(`${volume.dataFolder} is not the folder of a standby`);
}

/** "stopping" is for an old site that may be running, and "retiring" for any other. */
type Subject = "stopping" | "retiring" | "another folder" | "other promotions";

/** A person has to agree before the promotion continues. */
class Question extends Error {
  constructor(readonly subject: Subject, message: string) {
    super(message);
  }
}

const DRILL = "For a second cluster beside it, use --drill.";

type OwnerState = ReturnType<typeof ownerState>;

function retiring(oldSite: OwnerState, best: Assessment["best"]): Question {
  const retires = `This retires the old site for good, so that its brokers cannot start again; ${oldSite.text}.`;
  return new Question("retiring", `${retires} ${pointText(best)} ${DRILL}`);
}

/** The time of the old site's last report may be later than its last backup, and must not be taken for it. */
function pointText(best: Assessment["best"]): string {
  return typeof best === "string"
    ? `Nothing can be restored so far: ${best}.`
    : `This folder will have its records as of ${new Date(best.takenMs).toISOString()}.`;
}

/** The old site answered after it was presumed dead. The promotion then starts over. */
class LateAnswer extends Error {}

/** Where a promotion reads backups from: the object store, and the standby's local copy (its mirror). */
class Sources {
  private constructor(
    private readonly options: PromotionOptions,
    private readonly state: StandbyState,
    readonly stores: Stores,
    readonly history: History,
    /** Set if the object store cannot be read. The mirror is used instead. */
    readonly outage: StoreError | undefined,
  ) {}

  static async open(
    options: PromotionOptions,
    state: StandbyState,
    mirror: Mirror | undefined,
    outage?: StoreError,
  ): Promise<Sources> {
    const stores = new StoreWork(options, options.access, { mirror, outage });
    try {
      return new Sources(options, state, stores, await stores.history(state.url), outage);
    } catch (error) {
      if (outage || !(error instanceof StoreError) || !await stores.isAway(state.url)) throw error;
      return await Sources.open(options, state, mirror, error);
    }
  }

  /**
   * Returns whether the owner has written an incremental backup since an assessment that reached the end of its chain.
   */
  async hasNewIncrement({ url, owner, best }: Assessment): Promise<boolean> {
    const { id, timeMs } = this.options;
    if (typeof best === "string" || best.lacks.lostChanges || id !== undefined || timeMs !== undefined) return false;
    return Boolean(await this.stores.lastIncrement(url, owner.number, best.increment));
  }

  async assess(given: Partial<AssessmentQuery> = {}): Promise<Assessment> {
    const { options: { id, timeMs, acceptsLosses, verifies, progress }, state: { url, lost }, outage } = this;
    // If data loss is accepted, verify every byte: consumers can skip damaged offsets only if the restore found them. A
    // standby (`lost` is set) needs only a sample, since it has already read all but the tiered records.
    const readBytes = verifies || (acceptsLosses && lost === undefined) ? Infinity : SAMPLE_BYTES;
    const scope = {
      readBytes,
      readDownloadBytes: RESTORE_SAMPLE_BYTES,
      trustsMirror: outage !== undefined && !verifies,
    };
    const query = { id, timeMs, ...scope, readsIncrements: true, suspects: lost };
    const found = await this.stores.assess(url, { ...query, ...given }, progress);
    if (outage === undefined) return found;
    if (typeof found.best === "string") throw outage;
    const { lacks } = found.best;
    const gaps = lacks.gaps.map((gap) => gap.cause === "lost" ? { ...gap, cause: "remote" as const } : gap);
    return withoutOldSite({ ...found, losses: [], best: { ...found.best, lacks: { ...lacks, gaps } } }, outage);
  }
}

/**
 * Marks an assessment as incomplete because the object store is unavailable. The sites communicate only through that
 * store, so the old site may have later records, and may still be acknowledging writes.
 */
function withoutOldSite(found: Assessment, error: StoreError): Assessment {
  const { best } = found;
  if (typeof best === "string") return found;
  const lostChanges = best.lacks.lostChanges ?? `the old site cannot be contacted or stopped, since ${error.message}`;
  return { ...found, best: { ...best, lacks: { ...best.lacks, lostChanges } } };
}

/** A standby's folder during a promotion. Opening it takes the fence, which stops the standby from changing it. */
class PromotedFolder {
  private constructor(
    private readonly volume: StandbyVolume,
    private readonly fence: Fence,
    public state: StandbyState,
  ) {}

  static async open(volume: StandbyVolume, first?: StandbyState): Promise<PromotedFolder> {
    if (first === undefined) await readState(volume);
    else for (const path of [volume.dataFolder, mirrorFolder(volume)]) await makeDurableFolder(volume.disk, path);
    const fence = await fenceStandby(volume);
    return new PromotedFolder(volume, fence, first ?? await readState(volume));
  }

  async save(attempt: StandbyState["attempt"]): Promise<void> {
    const state = { ...this.state, attempt };
    await standbyStateFile(this.volume).write(this.fence, state);
    this.state = state;
  }

  /**
   * Cancels the last promotion attempt. If that attempt has succeeded already, finishes it and resolves to its report.
   * @param isLast whether no new attempt follows
   * @param isForced whether to finish even if the object store is unavailable, so that the outcome is unknown
   */
  async settle({ isLast = false, isForced = false, mustReachStore = false }): Promise<PromotionReport | undefined> {
    const { volume, state: { attempt, isRestore } } = this;
    const report = attempt?.report as PromotionReport | undefined;
    if (report?.oldSite === "unasked" && !isLast) return await this.finish(report);
    if (attempt?.number !== undefined && report?.oldSite !== "unasked") {
      const decision = await this.#cancel(attempt.number, report !== undefined).catch((error) => {
        if (!(error instanceof StoreError)) throw error;
        return error;
      });
      if (!(decision instanceof StoreError)) {
        if (decision?.id === attempt.id) return await this.finish(report!);
      } else if (report && isForced) {
        return await this.finish({ ...report, oldSite: "unasked", isLossless: false });
      } else if (report || mustReachStore) {
        throw new CommandFailure(
          `the promotion is neither finished nor cancelled, since ${decision.message}. When the object store is ` +
            `back, run the command again, or "kaas promote --cancel --data ${volume.dataFolder}". To serve from ` +
            `this folder without the object store, run the command again with ${ACCEPT_DATA_LOSS}`,
        );
      }
    }
    if (attempt) await this.#removeRestored();
    if (isRestore && isLast) await this.#removeStandby();
    else if (attempt) await this.save(undefined);
  }

  /**
   * Cancels an attempt, unless it is decided already. Resolves to the decision in force, if any. @throws {StoreError}
   */
  async #cancel(timeline: number, mayBeDecided: boolean): Promise<Decision | undefined> {
    const { volume, state: { url } } = this;
    const stores = new StoreWork(volume, volume.access);
    // Write no cancellation if the request was never written. Cancelling attempt 3 would make the next attempt use 4,
    // while the old site still polls for request 3.
    if (!mayBeDecided && !await stores.switchObject(url, timeline, "request")) return undefined;
    return await stores.decide(url, { timeline, isCancelled: true });
  }

  /** Removes the standby's state and mirror, so that brokers can start (step 6). */
  async finish(report: PromotionReport): Promise<PromotionReport> {
    await this.#removeStandby();
    return report;
  }

  async #removeStandby(): Promise<void> {
    const { fence, volume } = this;
    await fence.remove([standbyStateFile(volume).path]);
    await fence.sync();
    await volume.disk.remove(fence.folder, { recursive: true }).catch(ignoreDiskError);
  }

  /**
   * Removes the files that an attempt has restored. Their hard links would keep the space of segments allocated after
   * the standby drops them.
   */
  async #removeRestored(): Promise<void> {
    const { disk, dataFolder } = this.volume;
    // Drop the report from the state first. After a crash, a report would claim that the folder is complete.
    await this.save({ id: this.state.attempt!.id });
    // If a broker started just before the folder became a standby's, the files are that broker's, and must stay.
    if (await exists(disk, brokersFolder(dataFolder))) return;
    const stays = (name: string) => name === STANDBY_FOLDER || (name === UNFINISHED_RESTORE && this.state.isRestore);
    await removeOwnEntries(disk, dataFolder, (await ownNames(disk, dataFolder)).filter((name) => !stays(name)));
  }
}

/** Runs one attempt at a promotion: steps 1 to 6 at the top of this file. */
class Promoter {
  readonly #id: string;
  #sources!: Sources;
  #number = 0;

  constructor(private readonly options: PromotionOptions, private readonly folder: PromotedFolder) {
    this.#id = options.random.uuid();
  }

  async run(): Promise<PromotionReport> {
    const { options, folder, options: { clock }, folder: { state: { url } } } = this;
    const id = this.#id;
    await folder.save({ id });
    const mirror = new Mirror(options, mirrorFolder(options), true);
    const { stores, history, outage } = this.#sources = await Sources.open(options, folder.state, mirror);
    const number = this.#number = history.next;
    const oldSite = ownerState(history.timelines.at(-1)?.heartbeat, clock.wallMs());
    // Ask before the object store is changed, or more than a sample is read. For a site that seems to run, the question
    // depends on whether it answers.
    if (oldSite.state !== "running" && !outage && !this.#isAgreed("retiring")) {
      throw retiring(oldSite, (await this.#sources.assess({ readBytes: SAMPLE_BYTES })).best);
    }
    let attempt: SwitchAttempt;
    try {
      if (outage) throw outage;
      if (history.open !== undefined) await this.#cancelOther(history.open);
      await folder.save({ id, number });
      attempt = await SwitchAttempt.begin({ clock, stores, url, number, id });
    } catch (error) {
      if (error instanceof StoreError && error.problem !== "throttled") {
        return await this.#withoutStore(error, mirror, oldSite);
      }
      // Another promotion has taken this attempt number. Forget it, so that the cleanup does not cancel that promotion.
      if (error instanceof CommandFailure) await folder.save({ id });
      throw error;
    }
    return await this.#switch(attempt, oldSite).finally(() => attempt.close());
  }

  async #cancelOther(timeline: number): Promise<void> {
    const decision = await this.#sources.stores.decide(this.folder.state.url, { timeline, isCancelled: true });
    if (decision?.id !== undefined) throw new CommandFailure("another standby has just been promoted");
  }

  async #switch(attempt: SwitchAttempt, oldSite: OwnerState): Promise<PromotionReport> {
    const { acceptsLosses, waitMs, id, timeMs } = this.options;
    const sources = this.#sources;
    const ask = async (step: "prepare" | "stop", lost: readonly string[] = []) => {
      const answer = await attempt.ask(step, lost, Math.max(waitMs, STEP_MS));
      if (answer.problem === undefined || acceptsLosses) return answer;
      throw new CommandFailure(
        `the old site cannot hand over all its data, and continues to serve clients: ${answer.problem}` +
          `\nFix the problem at the old site, or add ${ACCEPT_DATA_LOSS} to continue without the missing data`,
      );
    };
    let [found, isAlive] = await settleAll([sources.assess(), attempt.isAnswered(waitMs)]);
    if (!isAlive && await sources.hasNewIncrement(found)) {
      // The old site has not answered, but has just written a backup. It has died since or is slow, so wait again.
      found = await sources.assess();
      isAlive = await attempt.isAnswered(BUSY_SITE_MS);
      if (!isAlive && await sources.hasNewIncrement(found)) {
        this.#require(
          new Question(
            "stopping",
            `The old site does not answer, but still uploads records, which will be lost. ${
              pointText(found.best)
            } ${DRILL}`,
          ),
        );
      }
    }
    if (isAlive) {
      // Verify the segments to download before the old site stops: no downtime yet, and it can re-upload damaged ones.
      if (typeof found.best !== "string" && found.best.unreadBytes > 0) {
        found = await sources.assess({ readDownloadBytes: Infinity });
      }
      await ask("prepare", found.losses.map(({ key }) => key));
      if (found.losses.length > 0 || !isComplete(found.best)) found = await sources.assess();
    }
    let point = requirePoint(found, acceptsLosses);
    const isLatest = id === undefined && timeMs === undefined;
    if (isAlive) {
      const later = isLatest ? "" : ` That discards its changes after ${new Date(point.takenMs).toISOString()}.`;
      this.#require(
        new Question("stopping", `The old site is running, and will be stopped permanently.${later} ${DRILL}`),
      );
    } else if (oldSite.state === "running") {
      const risk = "If it is only paused or cut off, it will be stopped permanently.";
      const silence = `The old site does not answer, but ${oldSite.text}.`;
      this.#require(new Question("stopping", `${silence} ${risk} ${pointText(point)} ${DRILL}`));
    } else if (isUnstarted(found, point)) {
      this.#require(
        new Question(
          "another folder",
          "Another folder has taken over, and has not reported yet. Its brokers will not start.",
        ),
      );
    }
    if (!attempt.isConditional) {
      this.#require(
        new Question(
          "other promotions",
          "The object store does not support conditional writes, so make sure that nobody else runs or cancels a " +
            "promotion now.",
        ),
      );
    }
    let isLossless = false;
    if (isAlive) {
      const { increment = 0, problem } = await ask("stop");
      const expected = { backupId: "", increment, currentMs: 0 };
      // Neither site serves clients now, so save time: leave verifying the incremental backups to their replay.
      if (isLatest) found = await sources.assess({ expected, verified: point.verified, readsIncrements: false });
      point = requirePoint(found, acceptsLosses);
      isLossless = isLatest && problem === undefined && isComplete(point) && point.increment >= increment;
    }
    const { report, promotion } = await this.#writeFolder(found, point, isAlive ? "stopped" : "silent", isLossless);
    if (!isAlive && await attempt.isAnswered(0)) throw new LateAnswer();
    const decision = await sources.stores.decide(found.url, promotion);
    if (decision?.id !== this.#id) throw calledOff();
    return await this.folder.finish(report);
  }

  /**
   * Promotes while the object store is unavailable, and so without contacting the old site. The brokers record the
   * promotion there once the store is back; see `ownership.ts`.
   */
  async #withoutStore(error: StoreError, mirror: Mirror, oldSite: OwnerState): Promise<PromotionReport> {
    const { options, folder: { state } } = this;
    // A volume that is not mounted looks like an empty store, but its objects are not lost.
    const { outage, stores } = this.#sources;
    if (!outage && await stores.isAway(state.url)) this.#sources = await Sources.open(options, state, mirror, error);
    const found = withoutOldSite(await this.#sources.assess(), error);
    const point = requirePoint(found, options.acceptsLosses);
    this.#require(retiring(oldSite, point));
    return await this.folder.finish((await this.#writeFolder(found, point, "unasked", false)).report);
  }

  #require(question: Question): void {
    if (!this.#isAgreed(question.subject)) throw question;
  }

  #isAgreed(subject: Subject): boolean {
    const { confirmed, answered = [] } = this.options;
    return confirmed === "all" || (confirmed !== undefined && subject !== "stopping") || answered.includes(subject);
  }

  /** Restores the data folder, and saves the report in the standby's state (step 4). */
  async #writeFolder(
    found: Assessment,
    point: RecoveryPoint,
    oldSite: PromotionReport["oldSite"],
    isLossless: boolean,
  ) {
    const { options, folder, options: { disk, clock, dataFolder } } = this;
    const { stores } = this.#sources;
    let promotion!: Promotion;
    const takeOver = async ({ ends }: RestoreSource) => {
      promotion = {
        timeline: this.#number,
        id: this.#id,
        backupId: point.backup.id,
        increment: point.increment,
        ancestors: [...point.lineage],
        beganMs: clock.wallMs(),
        takenMs: point.takenMs,
        isLossless,
        logs: ends,
        schemaIds: await readSchemaIds(disk, dataFolder),
      };
      await promotionFile(disk, dataFolder).write(unfenced(disk), promotion);
      return await this.#ownerState(found, point, promotion);
    };
    const report = { ...await restoreCluster({ ...options, stores, point, takeOver }), oldSite, isLossless };
    await folder.save({ id: this.#id, number: this.#number, report });
    return { report, promotion };
  }

  async #ownerState(
    { url, owner, losses }: Assessment,
    { backup }: RecoveryPoint,
    promotion: Promotion,
  ): Promise<Partial<BackupState>> {
    const { stores } = this.#sources;
    const takeover = timelineBegunBy(promotion);
    const ids = (await stores.ids(url)).filter((id) => isInLineage(id, takeover.lineage));
    const found = await mapLimited(ids, REQUESTS_AT_ONCE, (id) => stores.backup(url, backupKey(id)).catch(ignoreLost));
    return {
      name: basename(url),
      url,
      timeline: takeover.number,
      takeover,
      replacedTimeline: owner.number,
      claim: firstClaimOf(takeover.number),
      backups: found.flatMap((one) => one ? foundBackup(one, 0) : []),
      currentMs: backup.takenMs,
      lost: losses.map(({ key }) => key),
      ancestors: backup.ancestors ?? [],
      origin: undefined,
    };
  }
}

/** Returns whether the repository's owner was promoted, and has written nothing since. */
function isUnstarted({ owner }: Assessment, { backup, increment }: RecoveryPoint): boolean {
  const branch = owner.lineage.at(-1);
  return branch !== undefined && owner.heartbeat === undefined && timelineOf(backup.id) < owner.number &&
    increment <= branch.increment;
}
