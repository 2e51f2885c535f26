/** Finds backups in a store. */

import { CommandFailure } from "../base/command_errors.ts";
import { counted } from "../base/counted.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { isRepositoryName } from "./backup_state.ts";
import { backupKey } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

const NAMED_TOPICS = 5;

/** A repository, and the IDs of its backups, newest first. */
export interface FoundRepository {
  readonly url: string;
  readonly ids: string[];
}

/**
 * Returns the repository at `url`, or the only one below it.
 * @param id leaves out all other backups
 * @throws {CommandFailure} unless there is exactly one such repository @throws {StoreError}
 */
export async function findBackups(stores: Stores, url: string, id?: string): Promise<FoundRepository> {
  const base = url.replace(/\/$/, "");
  const names = await stores.names(base);
  const below = names.filter(isRepositoryName).map((name) => `${base}/${name}`);
  const found = await withBackups(stores, below.length > 0 ? below : [base], id);
  if (found.length === 1) return found[0];
  if (found.length === 0) throw new CommandFailure(`${base} has no backup${id === undefined ? "" : ` ${id}`}`);
  const choices = await Array.fromAsync(
    found,
    async (one) => [`\n  ${one.url}`, ...await describe(stores, one)].join("\n    "),
  );
  throw new CommandFailure(`${base} has the backups of several clusters; name one of these:${choices.join("")}`);
}

/** Returns the given repositories that have a backup, or the backup `id`. @throws {StoreError} */
export async function withBackups(stores: Stores, urls: readonly string[], id?: string): Promise<FoundRepository[]> {
  const all = await Array.fromAsync(urls, async (url) => ({
    url,
    ids: (await stores.ids(url)).filter((one) => one === (id ?? one)).reverse(),
  }));
  return all.filter(({ ids }) => ids.length > 0);
}

/** Returns the lines by which a person tells a cluster from a drill, or from a broker that started on an empty volume. */
async function describe(stores: Stores, { url, ids }: FoundRepository): Promise<string[]> {
  const latest = await stores.backup(url, backupKey(ids[0])).catch(ignoreLost);
  const oldest = await stores.backup(url, backupKey(ids.at(-1)!)).catch(ignoreLost) ?? latest;
  const topics = latest && await stores.topics(latest).catch(ignoreLost);
  if (!latest || !topics) return [`its latest backup, ${ids[0]}, cannot be read`];
  const names = [
    ...topics.slice(0, NAMED_TOPICS).map(({ name }) => name),
    ...topics.length > NAMED_TOPICS ? ["…"] : [],
  ];
  const times = [oldest!, latest].map(({ takenMs }) => new Date(takenMs).toISOString());
  return [
    `${Math.ceil(latest.bytes / 2 ** 20)} MiB in ${counted(topics.length, "topic")}${
      names.length > 0 ? `: ${names.join(", ")}` : ""
    }`,
    `${counted(ids.length, "backup")}, from ${times.join(" to ")}`,
    ...latest.ancestors?.length ? [`restored, copied or moved from ${latest.ancestors.at(-1)}`] : [],
  ];
}
