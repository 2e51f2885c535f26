/** Chooses the backup, and the increment after that backup, that a restore goes back to. Everything throws `StoreError`. */

import { CommandFailure } from "../base/command_errors.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { type FoundRepository, withBackups } from "./catalog.ts";
import type { Point, PointQuery } from "./increments/chain.ts";
import { backupKey, type FoundBackup } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

export interface PointChoice {
  /** Set if a backup was named. Without a time, no increment is added to that backup. */
  readonly id?: string | undefined;
  /** Wall-clock ms. Default: the last point. */
  readonly timeMs?: number | undefined;
  /** Whether to stop in front of a damaged increment, which means reading all increments first. */
  readonly allowsIncomplete?: boolean | undefined;
}

export interface FoundPoint {
  readonly url: string;
  readonly id: string;
  /** Undefined if the backup itself cannot be read. */
  readonly point: Point | undefined;
}

/** @throws {CommandFailure} if the time lies before all backups */
export async function findPoint(
  stores: Stores,
  { url, ids }: FoundRepository,
  choice: PointChoice,
): Promise<FoundPoint> {
  const { timeMs } = choice;
  let later: FoundBackup | undefined;
  for (const id of ids) {
    const backup = await stores.backup(url, backupKey(id)).catch(ignoreLost);
    if (timeMs !== undefined && !(backup && backup.takenMs <= timeMs)) {
      later = backup;
      continue;
    }
    const point = backup && await stores.point(backup, queryOf(choice, later)).catch(ignoreLost);
    // A running cluster may just have made a backup, and let the former expire.
    const [now] = (point === undefined || point.loss) && choice.id === undefined
      ? await withBackups(stores, [url])
      : [];
    return now && now.ids[0] !== ids[0] ? await findPoint(stores, now, choice) : { url, id, point };
  }
  const oldest = later ? `; the oldest is of ${new Date(later.takenMs).toISOString()}` : "";
  throw new CommandFailure(`${url} has no backup from before that time${oldest}`);
}

/** Without a time, finds the last point that has the topic. @throws {CommandFailure} */
export async function findTopicPoint(
  stores: Stores,
  repository: FoundRepository,
  name: string,
  choice: PointChoice,
): Promise<(FoundPoint & { readonly topic: TopicDefinition }) | undefined> {
  const withTopic = (found: FoundPoint) => {
    const topic = found.point?.topics.find((topic) => topic.name === name);
    return topic && { ...found, topic };
  };
  if (choice.timeMs !== undefined) return withTopic(await findPoint(stores, repository, choice));
  const { url, ids } = repository;
  let later: FoundBackup | undefined;
  for (const id of ids) {
    // A backup may have expired since the listing, or have lost an object.
    const backup = await stores.backup(url, backupKey(id)).catch(ignoreLost);
    const topics = backup && await stores.topics(backup).catch(ignoreLost);
    if (!backup || !topics) continue;
    if (later === undefined || topics.some((topic) => topic.name === name)) {
      const point = await stores.point(backup, { ...queryOf(choice, later), topic: name });
      const hasExpired = later !== undefined && point.number === backup.chain?.after &&
        point.loss?.problem === "missing";
      const found = withTopic({ url, id, point: hasExpired ? { ...point, loss: undefined } : point });
      if (found) return found;
    }
    later = backup;
  }
}

/** @param later the next backup, whose increments need not be read */
function queryOf({ id, timeMs, allowsIncomplete }: PointChoice, later: FoundBackup | undefined): PointQuery {
  const last = id !== undefined && timeMs === undefined ? 0 : later?.chain?.after;
  return { last, untilMs: timeMs, readsAll: allowsIncomplete };
}
