/** Finds and deletes the repositories of an object store. */

import { basename } from "node:path";
import { CommandFailure } from "../base/command_errors.ts";
import { counted } from "../base/counted.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { isRepositoryName } from "./backup_state.ts";
import { PIN_RENEWAL_MS, readPins } from "./pins.ts";
import { ownerState } from "./repository/promotions.ts";
import { backupKey } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

const NAMED_TOPICS = 5;
/** A pin that was renewed within this time may belong to a running cluster. */
const PIN_COUNTS_MS = 3 * PIN_RENEWAL_MS;

/**
 * Returns the repository at `url`, or the only one below it.
 * @param id leaves out the repositories that lack this backup
 * @throws {CommandFailure} unless there is exactly one such repository @throws {StoreError}
 */
export async function findBackups(stores: Stores, url: string, id?: string): Promise<string> {
  const base = url.replace(/\/$/, "");
  const below = (await stores.names(base)).filter(isRepositoryName).map((name) => `${base}/${name}`);
  const all = await Array.fromAsync(
    below.length > 0 ? below : [base],
    async (url) => ({ url, ids: await stores.ids(url) }),
  );
  const found = all.filter(({ ids }) => id === undefined ? ids.length > 0 : ids.includes(id));
  if (found.length === 1) return found[0].url;
  if (found.length === 0) {
    throw new CommandFailure(
      `${base} has no backup${id === undefined ? "" : ` ${id}`}; compare the URL with the brokers' backup.url`,
    );
  }
  const choices = await Array.fromAsync(
    found,
    async ({ url, ids }) => [`\n  ${url}`, ...await describe(stores, url, ids.toReversed())].join("\n    "),
  );
  throw new CommandFailure(`${base} has the backups of several clusters; name one of these:${choices.join("")}`);
}

/**
 * Returns why a repository should not be deleted. @param nowMs wall-clock time
 * @throws {CommandFailure} if it is no repository, or its cluster is running @throws {StoreError}
 */
export async function needsOf(stores: Stores, url: string, nowMs: number): Promise<string[]> {
  const names = await stores.names(url);
  if (!isRepositoryName(basename(url)) || names.length === 0) {
    throw new CommandFailure(`${url} is not a repository; "kaas backup status" names the repositories of a cluster`);
  }
  const { state, text } = ownerState((await stores.history(url)).timelines.at(-1)!.heartbeat, nowMs);
  if (state === "running") throw new CommandFailure(`${url} is in use: ${text}`);
  const pins = (await readPins(stores, url)).filter(([, renewedMs]) => nowMs - renewedMs < PIN_COUNTS_MS);
  return [
    ...state === "moved" || (await stores.ids(url)).length === 0
      ? []
      : [`it has the only backups of a cluster; ${text}`],
    ...pins.map(([, renewedMs]) =>
      `a running cluster still needed it at ${new Date(renewedMs).toISOString()}; if none does any more, it can be ` +
      `deleted after ${new Date(renewedMs + PIN_COUNTS_MS).toISOString()}`
    ),
  ];
}

/**
 * Deletes a repository. The base backups go first, so that an interrupted deletion leaves nothing that looks
 * restorable.
 * @throws {StoreError}
 */
export async function deleteRepository(stores: Stores, url: string): Promise<void> {
  for (const folder of ["backups/", "increments/", "data/", "claims/", "pins/", "promotions/", "erasures/"]) {
    await stores.delete(url, (await stores.names(url, folder)).map((name) => folder + name));
  }
}

/**
 * Returns the lines by which a person distinguishes a cluster from its copy, or from a broker that started on an empty
 * volume.
 */
async function describe(stores: Stores, url: string, ids: readonly string[]): Promise<string[]> {
  const latest = await stores.backup(url, backupKey(ids[0])).catch(ignoreLost);
  const oldest = await stores.backup(url, backupKey(ids.at(-1)!)).catch(ignoreLost) ?? latest;
  const topics = latest && await stores.topics(latest).catch(ignoreLost);
  if (!latest || !topics) return [`its latest backup, ${ids[0]}, cannot be read`];
  const names = [
    ...topics.slice(0, NAMED_TOPICS).map(({ name }) => name),
    ...topics.length > NAMED_TOPICS ? ["…"] : [],
  ];
  const times = [oldest!, latest].map(({ takenMs }) => new Date(takenMs).toISOString());
  const { heartbeat } = (await stores.history(url)).timelines.at(-1)!;
  return [
    // With 0 as the current time, the last heartbeat is reported as it is, and never counts as overdue.
    ownerState(heartbeat, 0).text,
    `${Math.ceil(latest.bytes / 2 ** 20)} MiB in ${counted(topics.length, "topic")}${
      names.length > 0 ? `: ${names.join(", ")}` : ""
    }`,
    `${counted(ids.length, "backup")}, from ${times.join(" to ")}`,
    ...latest.ancestors?.length ? [`restored, copied or moved from ${latest.ancestors.at(-1)}`] : [],
  ];
}
