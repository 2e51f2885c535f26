/** For tests that damage the segments of a killed broker, which a replay of its write-ahead log would repair. */

import { closeSync, globSync, openSync, rmSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { pendingWalPointers } from "../../../lib/partition_state.ts";
import { readPartitionFolder } from "../../../lib/storage/takeover/partition_folder.ts";
import { WalReader } from "../../../lib/storage/wal/wal_reader.ts";
import { readWalReplay } from "../../../lib/storage/wal/wal_replay.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { WAL_FOLDER } from "../../../lib/volume/layout.ts";

/** Leaves a data folder as if its brokers had been idle for a minute before they were killed. */
export async function emptyWal(dataFolder: string): Promise<void> {
  for (const pointer of globSync(`${dataFolder}/*/*/*.wal`)) {
    const folder = dirname(pointer);
    const { state } = await readPartitionFolder(realDisk, folder);
    const last = state.live.at(-1)!;
    const source = { disk: realDisk, folder, walReader: new WalReader() };
    const { patches } = await readWalReplay(source, pendingWalPointers(state), last);
    const file = openSync(`${folder}/${last.stem}.log`, "r+");
    for (const { position, bytes } of patches) writeSync(file, bytes, 0, bytes.length, position);
    closeSync(file);
    for (const path of globSync(`${pointer}*`)) rmSync(path);
  }
  rmSync(`${dataFolder}/${WAL_FOLDER}`, { recursive: true, force: true });
}
