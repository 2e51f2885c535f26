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

import { systemClock, until } from "../../base/clock.ts";
import { temporaryFileName } from "../../partition_state.ts";
import { asDiskError } from "./system_errors.ts";

/** The usual tick of Linux's clock for timestamps. */
const TICK_MS = 4;
/** The coarsest timestamps have whole seconds. A server that never advances them must not block its callers for ever. */
const TIMEOUT_MS = 2000;

/**
 * Touches a folder until its ctime is later than that of this machine's last change to it. Gives up on a full volume,
 * so that space can still be freed.
 * @throws the system error
 */
export async function advanceChangeTime(folder: string): Promise<void> {
  const { ctime, mtime } = await Deno.stat(folder);
  const hasAdvanced = async () => {
    await touch(folder, mtime!);
    return (await Deno.stat(folder)).ctime?.getTime() !== ctime?.getTime();
  };
  try {
    await until(systemClock, hasAdvanced, { intervalMs: TICK_MS, timeoutMs: TIMEOUT_MS });
  } catch (error) {
    if (asDiskError("touch", folder, error).kind !== "no-space") throw error;
  }
}

/** Has the server set the folder's ctime to the present. */
async function touch(folder: string, mtime: Date): Promise<void> {
  try {
    await Deno.utime(folder, new Date(), mtime);
  } catch (error) {
    if (!(error instanceof Deno.errors.PermissionDenied)) throw error;
    // Only the owner may set times, and the root of a volume often belongs to another user.
    const temporary = `${folder}/${temporaryFileName("touch", `${crypto.randomUUID().slice(0, 8)}-0`)}`;
    await Deno.mkdir(temporary);
    await Deno.remove(temporary);
  }
}
