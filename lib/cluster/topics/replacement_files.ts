/**
 * The files of a topic that is taking the place of another; `topic_replacement.ts` has the steps.
 *
 *     DATA/.replacement@kaas-<new id>    the record. While it exists, no other topic can get the name.
 *     DATA/<topic>/.sealed-<new id>      in both topics: they take no records. Counts only while the record exists.
 *     DATA/.deleted/.new-<new id>/       the new topic, until it is published or the replacement is taken back
 *
 * Both markers are in folders that are listed anyway, so they cost other changes nothing. Their names are never used
 * again, so a late removal does no harm.
 */

import * as z from "zod";
import { type Disk, type Entry, ignoreGone } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { DELETED_FOLDER, REPLACEMENT_PREFIX } from "../../volume/layout.ts";
import type { ChangeFence } from "../../volume/state/change_lock.ts";
import type { GroupOffset } from "./deleted_topics.ts";
import { lockKey, stagingFolder } from "./topic_files.ts";

const SEAL_PREFIX = ".sealed-";

const replacement = z.object({
  name: z.string(),
  topicId: z.string(),
  formerId: z.string(),
  /** The session that has begun it. */
  nodeId: z.int(),
  brokerEpoch: z.int(),
  /** What the coordinators have to learn of the new topic. */
  offsets: z.custom<readonly GroupOffset[]>(Array.isArray),
  shareGroups: z.array(z.string()),
});
export type Replacement = z.infer<typeof replacement>;

/** Every method throws `DiskError`. */
export class ReplacementFiles {
  constructor(private readonly disk: Disk, private readonly dataFolder: string) {}

  /** Returns the unfinished replacements. */
  async list(): Promise<Replacement[]> {
    await this.disk.refresh(this.dataFolder);
    return await this.#named(await this.disk.list(this.dataFolder), REPLACEMENT_PREFIX);
  }

  async #named(entries: readonly Entry[], prefix: string): Promise<Replacement[]> {
    const ids = entries.filter(({ name }) => name.startsWith(prefix)).map(({ name }) => name.slice(prefix.length));
    return (await Array.fromAsync(ids, (topicId) => this.read(topicId))).filter((one) => one !== undefined);
  }

  /** Returns undefined if the record is missing or damaged. */
  async read(topicId: string): Promise<Replacement | undefined> {
    return (await this.#recordIn(this.dataFolder, topicId).read()).value;
  }

  /** Returns whether a replacement has this name, or one that collides with it. */
  async reserves(fence: ChangeFence, name: string): Promise<boolean> {
    return (await this.#named(await fence.listDataFolder(), REPLACEMENT_PREFIX)).some((one) =>
      lockKey(one.name) === lockKey(name)
    );
  }

  /** @param entries of a topic's folder */
  async isSealed(entries: readonly Entry[]): Promise<boolean> {
    return (await this.#named(entries, SEAL_PREFIX)).length > 0;
  }

  /** Seals the new topic, and writes the record beside its files, without the lock: it may have millions of offsets. */
  async prepare(one: Replacement): Promise<void> {
    const { disk, dataFolder } = this;
    const staged = stagingFolder(dataFolder, one.topicId);
    const seal = { path: `${staged}/${SEAL_PREFIX}${one.topicId}`, bytes: new Uint8Array(0) };
    await unfenced(disk).replace([seal, ...this.#recordIn(staged, one.topicId).replacements(one)]);
    await disk.syncFolder(`${dataFolder}/${DELETED_FOLDER}`);
  }

  /** Durably reserves the name, and seals the former topic. */
  async begin(fence: ChangeFence, one: Replacement): Promise<void> {
    const [from, to] = [stagingFolder(this.dataFolder, one.topicId), this.dataFolder]
      .map((folder) => this.#recordIn(folder, one.topicId).path);
    await fence.rename(from, to);
    await this.disk.syncFolder(this.dataFolder);
    await fence.replace([{ path: this.#sealOf(one), bytes: new Uint8Array(0) }]);
  }

  /** Returns whether the new topic still waits for its name. */
  async isStaged({ topicId }: Replacement): Promise<boolean> {
    await this.disk.refresh(`${this.dataFolder}/${DELETED_FOLDER}`);
    return await exists(this.disk, stagingFolder(this.dataFolder, topicId));
  }

  /** Gives the new topic up, so that nobody can publish it any more. Resolves to the folder with its leftovers. */
  async takeBack(fence: ChangeFence, one: Replacement): Promise<string> {
    const discarded = `${this.dataFolder}/${DELETED_FOLDER}/${one.topicId}`;
    if (await this.isStaged(one)) {
      await fence.rename(stagingFolder(this.dataFolder, one.topicId), discarded, one.topicId);
    }
    return discarded;
  }

  /** Durably frees the name, and lifts the seal. */
  async end(one: Replacement): Promise<void> {
    await this.disk.remove(this.#sealOf(one)).catch(ignoreGone);
    await this.disk.remove(this.#recordIn(this.dataFolder, one.topicId).path).catch(ignoreGone);
    await this.disk.syncFolder(this.dataFolder);
  }

  #sealOf({ name, topicId }: Replacement): string {
    return `${this.dataFolder}/${name}/${SEAL_PREFIX}${topicId}`;
  }

  #recordIn(folder: string, topicId: string): JsonFile<Replacement> {
    const options = { hasInt64: true, isCompact: true };
    return new JsonFile(this.disk, `${folder}/${REPLACEMENT_PREFIX}${topicId}`, replacement.parse, options);
  }
}
