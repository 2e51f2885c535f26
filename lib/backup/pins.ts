/**
 * A *pin* is an object that a cluster writes into another cluster's repository, so that garbage collection there keeps
 * the data that the first cluster still reads. A pin must be renewed, so the pin of a drill or a copy that was thrown
 * away expires by itself.
 */

import type { Clock } from "../base/clock.ts";
import { errorText } from "../base/observability/logger.ts";
import type { BackupState } from "./backup_state.ts";
import { PINS_ALL } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

/** How often a running cluster renews its pins. */
export const PIN_RENEWAL_MS = 10 * 60_000;
/**
 * A pin expires after this long without renewal. Measured in the uptime of the repository's owner, so that a wrong wall
 * clock cannot expire a pin.
 */
const PIN_LAPSE_MS = 7 * 86_400_000;

/** Durably writes pins with the current time. Resolves to an error message for each pin that could not be written. */
export async function renewPins(
  { stores, clock }: { readonly stores: Stores; readonly clock: Clock },
  pins: BackupState["pins"],
): Promise<string[]> {
  const problems: string[] = [];
  for (const { url, key, backup } of pins) {
    try {
      // Version 0.2.0 has kept a pin's content only in the object store.
      const content = key.endsWith(PINS_ALL) ? {} : backup ?? { ...await stores.backup(url, key), url: undefined };
      await stores.putJson(url, key, { ...content, renewedMs: clock.wallMs() });
    } catch (error) {
      problems.push(`records that this cluster needs may expire in ${url}: ${errorText(error, { forPeople: true })}`);
    }
  }
  return problems;
}

/**
 * Returns when each pin of a repository was last renewed, in wall-clock ms, by key; 0 if unknown.
 * @throws {StoreError}
 */
export async function readPins(stores: Stores, url: string): Promise<[string, number][]> {
  const keys = (await stores.names(url, "pins/")).map((name) => `pins/${name}`);
  return await Array.fromAsync(keys, async (key) => [key, Number((await stores.json(url, key))?.renewedMs ?? 0)]);
}

/** Deletes the expired pins. Returns the others, as the state's new `seenPins`. @throws {StoreError} */
export async function removeLapsedPins(
  stores: Stores,
  url: string,
  { seenPins, uptimeMs }: BackupState,
): Promise<BackupState["seenPins"]> {
  const kept: BackupState["seenPins"] = {};
  for (const [key, renewedMs] of await readPins(stores, url)) {
    const seen = seenPins[key]?.renewedMs === renewedMs ? seenPins[key] : { renewedMs, seenMs: uptimeMs };
    if (uptimeMs - seen.seenMs < PIN_LAPSE_MS) kept[key] = seen;
    else await stores.delete(url, [key]);
  }
  return kept;
}
