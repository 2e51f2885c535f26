/** How much of a data folder the downloads from an object store may take. */

import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { reserveOf } from "../../volume/isolation/folder_space.ts";

/** Downloads leave producers this part of a data folder above its reserve, up to the maximum. */
const FREE_FRACTION = 0.1;
const MAX_SPARED_BYTES = 2 ** 31;

/** Returns whether the volume at `folder` can spare so many bytes. @throws {DiskError} */
export async function hasFreeSpace(disk: Disk, config: BrokerConfig, folder: string, bytes: number): Promise<boolean> {
  const { freeBytes, totalBytes } = await disk.space(folder);
  const sparedBytes = Math.min(FREE_FRACTION * totalBytes, MAX_SPARED_BYTES) + reserveOf(config, totalBytes);
  return totalBytes === 0 || freeBytes >= bytes + sparedBytes;
}
