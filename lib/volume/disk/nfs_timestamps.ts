/**
 * Makes the clients of an NFS server drop what they have cached of a folder.
 *
 * A client keeps a folder's listing and lookups until it changes the folder itself, or until the server reports another
 * version of the folder. With NFS 3 and with NFS-Ganesha, that version is the folder's ctime, which on many servers
 * advances only every 1 to 10 ms. Suppose that a leader creates a temporary file at 1 ms, and renames it at 3 ms. If the
 * ctime advances every 4 ms, a client that lists the folder at 2 ms misses the rename until the folder changes again.
 *
 * One client cannot tell whether its server has that flaw, so kaas advances the ctime on every NFS server.
 */

import { sleep, systemClock } from "../../base/clock.ts";
import { temporaryFileName } from "../../partition_state.ts";
import { asDiskError } from "./system_errors.ts";

/** The longest tick of Linux's clock for timestamps. Deno reports a ctime in whole seconds, so kaas cannot watch for the tick. */
const TICK_MS = 10;

/**
 * Gives a folder a later ctime than its changes so far. Does nothing if the volume is too full, so that space can still be
 * freed, or if this user may not write to the folder, and so has not changed it.
 * @throws the system error
 */
export async function advanceChangeTime(folder: string): Promise<void> {
  await sleep(systemClock, TICK_MS);
  try {
    await touch(folder);
  } catch (error) {
    const { kind } = asDiskError("touch", folder, error);
    if (kind !== "no-space" && kind !== "permission") throw error;
  }
}

/** Has the server set the folder's ctime to the present. */
async function touch(folder: string): Promise<void> {
  try {
    const now = new Date();
    await Deno.utime(folder, now, now);
  } catch (error) {
    if (!(error instanceof Deno.errors.PermissionDenied)) throw error;
    // Only the owner may set times, and the root of a volume often belongs to another user.
    const temporary = `${folder}/${temporaryFileName("touch", `${crypto.randomUUID().slice(0, 8)}-0`)}`;
    await Deno.writeFile(temporary, new Uint8Array());
    await Deno.remove(temporary);
  }
}
