/**
 * Makes a standby's data folder the cluster. That is a restore which reads the mirror, and takes the repository over. Each
 * step is durable before the next, and after a crash the promotion can be run again:
 *
 * 1. Stop the standby.
 * 2. Tell the old site to stop. If the switch is planned, wait for that site's last increment.
 * 3. Restore the last point.
 * 4. Record the promotion in the store, unless another site was first; see `../repository/promotions.ts`.
 * 5. Remove the standby's state. Only now can a broker start.
 */

import { Buffer } from "node:buffer";
import { basename } from "node:path";
import { mapLimited } from "../../base/async/map_limited.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { until } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { STANDBY_FOLDER, UNFINISHED_RESTORE } from "../../cluster/controller/startup_checks.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { exists } from "../../volume/disk/exists.ts";
import { compactJson } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { type BackupState, foundBackup } from "../backup_state.ts";
import { firstClaimOf } from "../ownership.ts";
import { backupFolder } from "../paths.ts";
import { Mirror } from "../repository/mirror.ts";
import { type Promotion, promotionKey, timelineOf } from "../repository/promotions.ts";
import { backupKey, REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { openSource, restoreCluster, type RestoreOptions, type RestoreReport } from "../restore.ts";
import { omissionLines, RestoreSource } from "../restore_source.ts";
import { parseGiven } from "../restored_settings.ts";
import { type Stores, StoreWork } from "../store_work.ts";
import {
  fenceStandby,
  mirrorFolder,
  type StandbyState,
  standbyStateFile,
  type StandbyVolume,
} from "./standby_state.ts";
import { readSchemaIds } from "./stored_schemas.ts";

const POLL_MS = 100;

export interface PromotionOptions
  extends StandbyVolume, Pick<RestoreOptions, "configs" | "allowsIncomplete" | "progress"> {
  /** For a planned switch: how long to wait for the old site. */
  readonly waitMs?: number | undefined;
  /** Whether a person vouches that no other site is being promoted. */
  readonly isForced?: boolean | undefined;
}

export interface PromotionReport extends RestoreReport, Pick<Promotion, "isLossless"> {}

/** Restores the last point into another folder, and leaves both sites as they are. @throws see {@link restoreCluster} */
export async function drill(options: PromotionOptions, dataFolder: string): Promise<RestoreReport> {
  const { url, lost: suspects } = await readState(options);
  const stores = new StoreWork(options, options.access, new Mirror(options, mirrorFolder(options)));
  return await restoreCluster({ ...options, stores, url, suspects, dataFolder });
}

/** @throws see {@link restoreCluster} */
export async function promote(options: PromotionOptions): Promise<PromotionReport> {
  const { disk, random } = options;
  const file = standbyStateFile(options);
  await readState(options);
  const fence = await fenceStandby(options);
  const before = await readState(options);
  const state = { ...before, promotionId: before.promotionId ?? random.uuid() };
  await file.write(fence, { ...state, isPromoting: true });
  const report = await new Promoter(options, state).run().catch(async (error) => {
    await file.write(fence, { ...state, isPromoting: false }).catch(ignoreDiskError);
    throw error;
  });
  await fence.remove([file.path]);
  await fence.sync();
  await disk.remove(fence.folder, { recursive: true }).catch(ignoreDiskError);
  return report;
}

async function readState(volume: StandbyVolume): Promise<StandbyState> {
  const { value } = await standbyStateFile(volume).read();
  if (value !== undefined && !value.isRewinding) return value;
  throw new CommandFailure(`${volume.dataFolder} is not the folder of a standby; see kaas standby --help`);
}

class Promoter {
  readonly #stores: Stores;

  constructor(
    private readonly options: PromotionOptions,
    private readonly state: StandbyState & { promotionId: string },
  ) {
    this.#stores = new StoreWork(options, options.access, new Mirror(options, mirrorFolder(options), true));
  }

  async run(): Promise<PromotionReport> {
    const { disk, dataFolder, waitMs, configs } = this.options;
    const { url, lost: suspects } = this.state;
    const stores = this.#stores;
    const timeline = await this.#nextTimeline();
    let drained = Infinity;
    let isLossless = false;
    const takeOver = (source: RestoreSource, clusterId: string) => {
      isLossless = source.point.number >= drained && omissionLines(source.lacks).length === 0;
      return this.#takeOver(source, { timeline, clusterId, isLossless });
    };
    const order = { ...this.options, stores, url, suspects, takeOver };
    // A crash between steps 4 and 5 has left a whole restore, which no broker has used.
    if (await exists(disk, backupFolder(dataFolder))) {
      await makeDurableFolder(disk, `${dataFolder}/${UNFINISHED_RESTORE}`);
    }

    // What is bound to fail must not stop the old site.
    parseGiven(configs);
    const [{ point, backup }] = await settleAll([openSource(order), this.#requireConditionalWrites()]);
    if (waitMs !== undefined && (backup.chain === undefined || Object.keys(point.gaps).length > 0)) {
      throw new CommandFailure("the old site cannot hand all its partitions over; see kaas backup status there");
    }
    await stores.touch(url, promotionKey(timeline, "begun"));
    drained = await this.#awaitDrain(timeline);
    return { ...await restoreCluster(order), isLossless };
  }

  async #nextTimeline(): Promise<number> {
    const { url, promotionId } = this.state;
    const last = (await this.#stores.promotions(url)).at(-1);
    if (last === undefined) return 1;
    const hasRun = await this.#stores.lastIncrement(url, last.timeline, last.increment) !== undefined ||
      timelineOf((await this.#stores.ids(url)).at(-1) ?? "") === last.timeline;
    if (!hasRun && last.id === promotionId) return last.timeline;
    if (hasRun || this.options.isForced) return last.timeline + 1;
    throw new CommandFailure(
      "another standby has been promoted, and has uploaded nothing yet; if that site is lost too, add --force",
    );
  }

  async #requireConditionalWrites(): Promise<void> {
    const { url } = this.state;
    const create = () => this.#stores.create(url, "promotions/probe", Buffer.from("probe"));
    if (this.options.isForced || !await create() || !await create()) return;
    throw new CommandFailure(
      `${url} has no conditional writes (If-None-Match, or hard links in a folder), so two promotions at once could both win; ` +
        "make sure that there is no other, and add --force",
    );
  }

  /** Resolves to the number of the old site's last increment, or to Infinity if that site has not answered. */
  async #awaitDrain(timeline: number): Promise<number> {
    const { clock, waitMs } = this.options;
    const read = () => this.#stores.text(this.state.url, promotionKey(timeline, "drained"));
    if (await until(clock, async () => Boolean(await read()), { intervalMs: POLL_MS, timeoutMs: waitMs ?? 0 })) {
      return Number(await read());
    }
    if (waitMs === undefined) return Infinity;
    throw new CommandFailure(
      `the old site has been told to stop, but has not uploaded its last records within ${waitMs / 1000} s; ` +
        "start its brokers if they are down, and run this command again, or give those records up by leaving out --planned",
    );
  }

  /** Performs step 4. */
  async #takeOver(
    { backup, point, ends, lostKeys }: RestoreSource,
    { timeline, clusterId, isLossless }: Pick<Promotion, "timeline" | "clusterId" | "isLossless">,
  ): Promise<Partial<BackupState>> {
    const { url, promotionId: id } = this.state;
    const stores = this.#stores;
    const promotion: Promotion = {
      timeline,
      id,
      clusterId,
      isLossless,
      backupId: backup.id,
      increment: point.number,
      takenMs: point.takenMs,
      logs: ends,
      schemaIds: await readSchemaIds(this.options.disk, this.options.dataFolder),
    };
    await stores.create(url, promotionKey(timeline, "done"), compactJson(promotion));
    const winner = (await stores.promotions(url)).at(-1);
    if (winner?.id !== id) {
      await this.#removeRestored();
      throw new CommandFailure("another standby has been promoted first; this folder stays a standby's");
    }
    const found = await mapLimited(
      await stores.ids(url),
      REQUESTS_AT_ONCE,
      (id) => stores.backup(url, backupKey(id)).catch(ignoreLost),
    );
    return {
      name: basename(url),
      url,
      timeline,
      claim: firstClaimOf(timeline),
      backups: found.flatMap((one) => one ? foundBackup(one, 0) : []),
      currentMs: backup.takenMs,
      lost: [...lostKeys],
      ancestors: backup.ancestors ?? [],
      origin: undefined,
      pins: [],
    };
  }

  /** Its links would keep the space of every segment that the standby drops later. The marker stays for a next attempt. */
  async #removeRestored(): Promise<void> {
    const { disk, dataFolder } = this.options;
    for (const { name } of await listIfExists(disk, dataFolder)) {
      if (name === STANDBY_FOLDER || name === UNFINISHED_RESTORE) continue;
      await disk.remove(`${dataFolder}/${name}`, { recursive: true }).catch(ignoreDiskError);
    }
  }
}
