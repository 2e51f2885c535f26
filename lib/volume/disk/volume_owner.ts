/**
 * Keeps a volume usable for its brokers when a command runs as another user, such as root. What the command creates
 * there is given to the brokers' user. If that is not allowed, the creation fails, before anything has been replaced.
 */

import { lchown } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { clusterFolderOf } from "../layout.ts";
import { DiskError } from "./disk.ts";

export class VolumeOwner {
  private constructor(
    private readonly dataFolder: string,
    private readonly uid: number,
    private readonly gid: number,
    /** Before a broker's first start, the owner of the data folder is only a guess at its user. */
    private readonly isCertain: boolean,
  ) {}

  /** Returns the owner of a data folder; null if the folder is missing, or its files have no owners. */
  static async of(dataFolder: string): Promise<VolumeOwner | null> {
    const used = await Deno.stat(clusterFolderOf(dataFolder)).catch(() => null);
    const { uid, gid } = used ?? await Deno.stat(dataFolder).catch(() => null) ?? {};
    return uid == null || gid == null ? null : new VolumeOwner(resolve(dataFolder), uid, gid, used !== null);
  }

  /**
   * Gives a new file or empty folder to the brokers' user, or removes it if that is not permitted.
   * @throws {DiskError} or the system error
   */
  async adopt(path: string): Promise<void> {
    const { uid, gid } = this;
    // Root can use the files of any user.
    if (uid === 0 || (await Deno.lstat(path)).uid === uid) return;
    const parent = dirname(resolve(path));
    if (parent !== this.dataFolder && (await Deno.stat(parent)).uid !== uid) return;
    if (await lchown(path, uid, gid).then(() => true, () => !this.isCertain)) return;
    await Deno.remove(path);
    const advice = `the brokers' user ${uid} could not use it; run this command as that user`;
    throw Object.assign(new DiskError("permission", "create", path), { message: `cannot create ${path}: ${advice}` });
  }

  /** Gives a file the group and mode of the file that it is about to replace, without any rights for others. */
  async inherit(path: string, replaced: string): Promise<void> {
    const [own, before] = await Promise.all([path, replaced].map((one) => Deno.lstat(one).catch(() => null)));
    if (!own?.isFile || !before?.isFile || (own.mode === before.mode && own.gid === before.gid)) return;
    // Errors are ignored, since some file systems have fixed modes. If the group cannot be set, the mode is not set
    // either: it would grant the group's rights to another group.
    await lchown(path, own.uid!, before.gid!).then(() => Deno.chmod(path, before.mode! & 0o770)).catch(() => {});
  }
}
