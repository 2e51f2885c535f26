/**
 * A witness is a marker file that distinguishes lost state from state that never existed. It is kept in
 * `DATA/__cluster/witnesses/`, away from that state, so that one careless removal does not take both.
 */

import { replaceFile } from "../disk/atomic_replace.ts";
import type { Disk } from "../disk/disk.ts";
import { makeDurableFolder } from "../disk/durable_folder.ts";
import { exists } from "../disk/exists.ts";
import { listIfExists } from "../disk/list_if_exists.ts";
import { createMarker } from "../disk/marker_file.ts";
import { clusterPath } from "../layout.ts";

/** The witness of one file or folder. Every method throws `DiskError`. */
export class Witness {
  readonly path: string;

  /** @param subject the path of the state, relative to `DATA/__cluster` */
  constructor(private readonly disk: Disk, private readonly dataFolder: string, readonly subject: string) {
    this.path = `${witnessesFolder(dataFolder)}/${subject.replaceAll("/", "+")}`;
  }

  static async all(disk: Disk, dataFolder: string): Promise<Witness[]> {
    const entries = await listIfExists(disk, witnessesFolder(dataFolder));
    return entries.map(({ name }) => new Witness(disk, dataFolder, name.replaceAll("+", "/")));
  }

  /**
   * Returns whether the state has ever existed. Call this before reading the state. In the other order, state that is
   * created between the two calls would seem lost.
   */
  exists(): Promise<boolean> {
    return exists(this.disk, this.path);
  }

  /**
   * Durably records that the state exists. Call only once the state itself is durable.
   * @param substitute the content with which a repair replaces the state if it is lost
   */
  async record(substitute?: Uint8Array): Promise<void> {
    const { disk, path } = this;
    const folder = witnessesFolder(this.dataFolder);
    await makeDurableFolder(disk, folder);
    if (substitute !== undefined) return await replaceFile(disk, path, substitute);
    await createMarker(disk, path);
    await disk.syncFolder(folder);
  }
}

function witnessesFolder(dataFolder: string): string {
  return clusterPath(dataFolder, "witnesses");
}
