/**
 * Makes the clients of an NFS server drop what they have cached of a folder.
 *
 * A client keeps a folder's listing until it changes the folder itself, or until the server reports another version of
 * the folder. With NFS 3 and with NFS-Ganesha, that version is the folder's timestamp, which on many servers advances
 * only every 1 to 10 ms. Suppose that a broker creates a temporary file at 1 ms, and renames it at 3 ms. If the timestamp
 * advances every 4 ms, a client that lists the folder at 2 ms misses the rename until the folder changes again.
 *
 * One client cannot tell whether its server has that flaw, so kaas advances the timestamp on every NFS server.
 *
 * A fixed wait followed by utimes(2) would be cheaper, but the ticks of a busy server come late. Nor can kaas see whether
 * utimes(2) has advanced the ctime, because Deno reports a ctime in whole seconds.
 */

import { systemClock, until } from "../../base/clock.ts";
import { temporaryFileName } from "../../partition_state.ts";
import { TOUCH_NAME } from "../layout.ts";
import type { DiskErrorKind } from "./disk.ts";
import { asDiskError } from "./system_errors.ts";

/** The usual tick of Linux's clock for timestamps. */
const TICK_MS = 4;
/** The coarsest timestamps have whole seconds. A server that never advances them must not block its callers for ever. */
const TIMEOUT_MS = 2000;

/**
 * A full volume must still let kaas free space. A user that may not write to a folder has not changed it. A folder that
 * has been renamed or removed meanwhile cannot be listed at this path any more.
 */
const HARMLESS: readonly DiskErrorKind[] = ["no-space", "permission", "not-found", "stale"];

/**
 * Creates and removes an entry in a folder until the folder's timestamp is later than that of this machine's last change.
 * @throws the system error
 */
export async function advanceTimestamp(folder: string): Promise<void> {
  const entry = `${folder}/${temporaryFileName(TOUCH_NAME, `${crypto.randomUUID().slice(0, 8)}-0`)}`;
  const modifiedMs = async () => (await Deno.stat(folder)).mtime?.getTime();
  try {
    const beforeMs = await modifiedMs();
    const hasAdvanced = async () => {
      await Deno.mkdir(entry);
      await Deno.remove(entry);
      return await modifiedMs() !== beforeMs;
    };
    await until(systemClock, hasAdvanced, { intervalMs: TICK_MS, timeoutMs: TIMEOUT_MS });
  } catch (error) {
    if (!HARMLESS.includes(asDiskError("touch", folder, error).kind)) throw error;
  }
}
