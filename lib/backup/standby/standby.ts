/**
 * A *standby* keeps a `Mirror` of a repository's latest backup and increments. It only reads the store, and pins nothing: after
 * any absence, it goes on with the backup that is the latest then.
 */

import { basename } from "node:path";
import { mapLimited } from "../../base/async/map_limited.ts";
import { errorText } from "../../base/observability/logger.ts";
import { isLost, StoreError } from "../../storage/remote/object_store.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { Fence, FencedError } from "../../volume/fence.ts";
import { isRepositoryName } from "../backup_state.ts";
import { Chain } from "../increments/chain.ts";
import { type Increment, INCREMENTS, numberOfIncrement } from "../increments/increment.ts";
import { Mirror } from "../repository/mirror.ts";
import { SharedProgress } from "../repository/progress.ts";
import { backupKey, Repository, REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { withTrimmedPacks } from "../repository/trimmed_packs.ts";
import { connectStore, limitStoreGarbage, StoreWork } from "../store_work.ts";
import { type KnownBlocks, MirrorUpdate } from "./mirror_update.ts";
import {
  fenceStandby,
  mirrorFolder,
  type StandbyState,
  standbyStateFile,
  type StandbyVolume,
} from "./standby_state.ts";

/** Methods run one at a time. */
export class Standby {
  /** The cluster's time, in wall-clock ms, up to which the mirror has everything; null before the first such point. */
  pointMs: number | null = null;
  /** When a round last began that brought the mirror to the end of the store, in monotonic ms. */
  currentMs: number;
  /** Of the last round. */
  problem: string | null = null;
  /** Of the segments. */
  readonly progress = new SharedProgress();
  readonly #known: KnownBlocks = new Map();
  readonly #stores: StoreWork;
  #fence: Fence | null = null;
  /** The backup that is completely mirrored. */
  #mirroredId = "";
  #followed: { readonly backupId: string; readonly timeline: number; last?: Increment } | null = null;

  private constructor(
    private readonly volume: StandbyVolume,
    private readonly repository: Repository,
    private readonly mirror: Mirror,
  ) {
    this.currentMs = volume.clock.monotonicMs();
    this.#stores = new StoreWork(volume, volume.access);
  }

  /** @param url the repository in the standby's state */
  static async open(volume: StandbyVolume, url: string): Promise<Standby> {
    const mirror = new Mirror(volume, mirrorFolder(volume));
    const store = withTrimmedPacks(await connectStore(url, volume, volume.access));
    return new Standby(volume, new Repository(store, mirror, volume.access.sizes.objectsAtOnce), mirror);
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
      if (state.isPromoting) throw new Error("a promotion has begun; if it has failed, run it again");
      this.#fence ??= await fenceStandby(this.volume, async () => !(await file.read()).value?.isPromoting);
      await this.#fence.check();
      await this.#refuseIfLeft(state.url, await this.#catchUp(this.#fence, state));
      if (this.problem !== null) logger.info("following again");
      this.problem = null;
      this.currentMs = startMs;
    } catch (error) {
      if (error instanceof FencedError) this.#fence = null;
      const point = isLost(error) && this.pointMs
        ? `; the last consistent point is ${new Date(this.pointMs).toISOString()}`
        : "";
      const problem = errorText(error, { forPeople: true }) + point;
      if (problem !== this.problem) logger.warn("not following", { problem });
      this.problem = problem;
    }
    return true;
  }

  async #catchUp(fence: Fence, state: StandbyState): Promise<Chain> {
    const { repository, mirror, progress } = this;
    const id = (await repository.ids()).at(-1);
    if (id === undefined) throw new Error(`${repository.store.url} has no backup`);
    const chain = await Chain.open(repository, await repository.backup(backupKey(id)));
    let losses: StoreError[] = [];
    if (id !== this.#mirroredId) {
      losses = await new MirrorUpdate({ fence, repository, mirror, progress, known: this.#known }).run(chain.backup);
      await standbyStateFile(this.volume).write(fence, {
        ...state,
        lost: losses.map((loss) => repository.keyOf(loss)),
      });
      const replaced = (await mirror.objects.list(INCREMENTS)).filter((name) => numberOfIncrement(name) <= chain.after);
      await mapLimited(replaced, REQUESTS_AT_ONCE, (name) => mirror.objects.delete(INCREMENTS + name));
      if (losses.length === 0) this.#mirroredId = id;
    }
    await this.#copyIncrements(chain).finally(() => {
      if (losses.length === 0) this.pointMs = (this.#followed?.last ?? chain.backup).takenMs;
    });
    if (losses.length > 0) throw losses[0];
    return chain;
  }

  /** A cluster whose folder was moved or rolled back begins a new repository, and would seem idle in the former. */
  async #refuseIfLeft(url: string, { promotions }: Chain): Promise<void> {
    const store = folderOf(url);
    // A promoted cluster has a new ID, which only its next repository is named after.
    const clusterId = promotions.at(-1)?.clusterId ?? basename(url).split(".")[0];
    // Credentials may reach no further than the repository.
    for (const name of await this.#stores.names(store).catch(ignoreDiskError) ?? []) {
      const other = `${store}/${name}`;
      if (other === url || !name.startsWith(`${clusterId}.`) || !isRepositoryName(name)) continue;
      const latest = await this.#stores.ids(other)
        .then((ids) => ids.length > 0 ? this.#stores.backup(other, backupKey(ids.at(-1)!)) : undefined)
        .catch(ignoreDiskError);
      if (latest?.ancestors?.some((one) => basename(one) === basename(url)) && latest.takenMs > this.pointMs!) {
        throw new Error(
          `the cluster, or a copy of its folder, has gone on in ${other}; to follow that, empty this folder`,
        );
      }
    }
  }

  async #copyIncrements(chain: Chain): Promise<void> {
    const { backup: { id: backupId }, promotions } = chain;
    const timeline = promotions.at(-1)?.timeline ?? 0;
    // A promotion elsewhere may have given up the last increments.
    if (this.#followed?.backupId !== backupId || this.#followed.timeline !== timeline) {
      this.#followed = { backupId, timeline };
    }
    const previous = this.#followed.last;
    for await (
      const increment of chain.increments({ previous, last: await chain.last(previous?.number), readsAll: true })
    ) {
      for await (const { key, object } of increment.readParts()) await this.mirror.objects.put(key, object);
      this.#followed.last = increment;
    }
  }
}
