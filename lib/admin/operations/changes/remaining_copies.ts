/** Tells somebody who erases records where copies remain. */

import { shellWord } from "../../../base/advice.ts";
import { timeText } from "../../../base/text_table.ts";
import type { TopicCopy } from "../../../broker/backup/snapshots/topic_copies.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { call } from "../call.ts";
import { backupStatus, listDeletedTopics, listSnapshots } from "../snapshots.ts";

type Exposure = Pick<TopicCopy, "servesErased" | "hasUnsearched">;

/** A place that may have records which their topic no longer has. */
export interface RemainingCopy extends Exposure {
  readonly kind: "snapshot" | "clone" | "source" | "deleted topic" | "dead letters" | "backup";
  readonly name: string;
  /** When it is gone at the latest. Null if no date is certain. */
  readonly expiresMs: number | null;
  /** Removes it now. */
  readonly command: string;
  /** What the date and the command depend on. */
  readonly notes: readonly string[];
}

export interface Copies {
  readonly copies: readonly RemainingCopy[];
  /** What could not be looked up, and why. */
  readonly unchecked: readonly string[];
}

interface Removal {
  /** While the live files have the bytes, each new backup copies them, so there is no last one. */
  readonly areBytesGone: boolean;
}

/** The end of the year 9999. */
const MAX_DATE_MS = 253_402_300_799_000;
const VERSIONING = "A bucket with versioning keeps it until its own rules expire it.";

/** Returns warnings; none for a user who may not describe the cluster. */
export async function remainingCopies(
  client: ClusterClient,
  topics: readonly string[],
  { areBytesGone }: Removal = { areBytesGone: true },
): Promise<string[]> {
  if (topics.length === 0) return [];
  const copies = await copiesOfAll(client, topics).catch(() => []);
  const ids = new Set(copies.filter(({ place }) => place === "snapshot").map(({ id }) => id));
  const names = new Set(
    copies.filter(({ place, relation }) => place !== "snapshot" && relation !== "dead letters")
      .map(({ place, name, relation }) => `${name} (${place === "deleted" ? "deleted topic" : relation})`),
  );
  const warnings = [
    ...names.size > 0 ? [`These topics may still have the records: ${[...names].join(", ")}`] : [],
    ...ids.size > 0 ? [`These snapshots may still have the records: ${[...ids].join(" ")}`] : [],
  ];
  const backup = await backupStatus(client).catch(() => null);
  if (backup === null || backup.erasureMs < 0) return warnings;
  const { url, intervalMs, neededUrls, formerUrls, pins } = backup;
  const condition = intervalMs === 0 ? ", if you run kaas backup run now" : "";
  if (url !== null) {
    warnings.push(
      !areBytesGone
        ? `The backups in ${url} keep the records, and new ones copy them again.`
        : `The last backup copy will be deleted from ${url} by ${
          timeText(Date.now() + backup.erasureMs)
        }${condition}.` +
          (url.startsWith("s3:") ? ` ${VERSIONING}` : ""),
    );
  }
  const others = [...new Set([...neededUrls, ...formerUrls, ...pins])];
  if (others.length > 0) warnings.push(`Until you delete them, these may keep a copy: ${others.join(" ")}`);
  return warnings;
}

/** Lists each copy of these topics that kaas has made. Never throws: the records have been erased by now. */
export async function findCopies(client: ClusterClient, topics: readonly string[], removal: Removal): Promise<Copies> {
  const unchecked: string[] = [];
  const checked = <T>(what: string, lookup: Promise<T[]>): Promise<T[]> =>
    lookup.catch((error: Error) => {
      unchecked.push(`${what} could not be looked up (${error.message})`);
      return [];
    });
  const found = await checked("snapshots, clones and deleted topics", copiesOfAll(client, topics));
  const at = (place: TopicCopy["place"]) => Map.groupBy(found.filter((one) => one.place === place), ({ id }) => id);
  const local = [
    ...await checked("snapshots", snapshotsAmong(client, at("snapshot"))),
    ...at("live").values().map(separateTopic),
    ...await checked("deleted topics", deletedAmong(client, at("deleted"))),
  ];
  const copies = [...local, ...await checked("backups", backupsOf(client, removal, local))];
  return { copies: copies.map((one) => one.expiresMs! > MAX_DATE_MS ? { ...one, expiresMs: null } : one), unchecked };
}

/** Leaves out those topics themselves. */
async function copiesOfAll(client: ClusterClient, topics: readonly string[]): Promise<TopicCopy[]> {
  const all = await Array.fromAsync(
    topics,
    (topic) => call(client, "FindCopies", { topic }, { subject: `topic ${topic}` }),
  );
  return all.flat().filter(({ place, name }) => place !== "live" || !topics.includes(name));
}

/** @param copies what one place has of several topics */
function exposureOf(copies: readonly Exposure[]): Exposure {
  return {
    servesErased: copies.some(({ servesErased }) => servesErased),
    hasUnsearched: copies.some(({ hasUnsearched }) => hasUnsearched),
  };
}

/** A topic of its own may have other records at the same offsets by now, so its command cannot name the offsets. */
function separateTopic(copies: readonly TopicCopy[]): RemainingCopy {
  const [{ relation: kind, name }] = copies;
  const notes = ["For FILTER, give one that matches the records in that topic."];
  const command = `kaas erase ${shellWord(name)} --filter FILTER`;
  return { kind, name, ...exposureOf(copies), expiresMs: null, command, notes };
}

/** @param found by topic ID */
async function deletedAmong(client: ClusterClient, found: ReadonlyMap<string, TopicCopy[]>): Promise<RemainingCopy[]> {
  const deleted = (await listDeletedTopics(client)).filter(({ topicId }) => found.has(topicId));
  return deleted.map(({ name, topicId }) => ({
    kind: "deleted topic",
    name,
    ...exposureOf(found.get(topicId)!),
    expiresMs: found.get(topicId)![0].goneByMs,
    command: `kaas topics delete ${shellWord(name)} --purge --id ${topicId}`,
    notes: [],
  }));
}

/** @param found by snapshot ID */
async function snapshotsAmong(
  client: ClusterClient,
  found: ReadonlyMap<string, TopicCopy[]>,
): Promise<RemainingCopy[]> {
  const holding = (await listSnapshots(client)).filter(({ id }) => found.has(id));
  return holding.map((one) => ({
    kind: "snapshot",
    name: one.name ?? one.id,
    ...exposureOf(found.get(one.id)!),
    expiresMs: found.get(one.id)![0].goneByMs,
    command: `kaas snapshots delete ${one.id}`,
    notes: [],
  }));
}

/** @param local the copies on the volume, which the backup may have too, or whose objects it keeps */
async function backupsOf(
  client: ClusterClient,
  { areBytesGone }: Removal,
  local: readonly RemainingCopy[],
): Promise<RemainingCopy[]> {
  const othersServe = !areBytesGone || exposureOf(local).servesErased;
  const { url, intervalMs, erasureMs, problems, neededUrls, formerUrls, pins } = await backupStatus(client);
  const repository = (name: string, expiresMs: number | null, notes: readonly string[]): RemainingCopy => ({
    kind: "backup",
    name,
    // A former repository may belong to another cluster, or have been unreachable.
    servesErased: name !== url || othersServe,
    hasUnsearched: true,
    expiresMs,
    command: `kaas backup delete ${shellWord(name)}`,
    notes: [
      ...notes,
      "kaas backup delete removes a whole repository, and only one that the cluster has left: change backup.url first.",
      ...name.startsWith("s3:") ? [`The object store has a copy. ${VERSIONING}`] : [],
    ],
  });
  const former = [...new Set([...neededUrls, ...formerUrls])].filter((other) => other !== url)
    .map((other) => repository(other, null, []));
  if (url === null) return former;
  const obstacles = [
    ...areBytesGone ? [] : ["the erasure is not finished"],
    ...intervalMs > 0 ? [] : ["backups are made only on request, and old ones expire only after kaas backup run"],
    ...problems.length === 0 ? [] : ["it has problems; see kaas backup status"],
    ...pins.length === 0 ? [] : [`other clusters have pinned it: ${pins.join(" ")}`],
  ];
  const notes = [
    ...obstacles.map((text) => `The backup has no date, because ${text}.`),
    ...local.length > 0 ? ["The backup also keeps what the other copies in this list use, until they are gone."] : [],
  ];
  return [repository(url, obstacles.length > 0 || erasureMs < 0 ? null : Date.now() + erasureMs, notes), ...former];
}
