/** Tells somebody who erases records where copies remain. */

import { shellWord } from "../../../base/advice.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { timeText } from "../../../base/text_table.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../protocol/messages/describe_configs.ts";
import { backupStatus } from "../backup.ts";
import { ResourceType } from "../configs.ts";
import { type ListedSnapshot, listKeptTopics, listSnapshots, snapshotSchedule } from "../snapshots.ts";
import { shortList } from "./plan.ts";

/** A place that may have records which their topic no longer has. */
export interface RemainingCopy {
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

type BackupStatus = Awaited<ReturnType<typeof backupStatus>>;

/** Brokers look for what has expired at least every 5 minutes, and removing it takes a moment. */
const SWEEP_MS = 15 * 60_000;
/** A snapshot from before a restore is kept for a day. */
const RESTORE_SNAPSHOT_MS = 864e5;
/** Base backups are at least 5 minutes apart, and the next one has to be uploaded. */
const NEXT_BASE_MS = 3_600_000;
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
  const erased = new Set(topics);
  const all = await listSnapshots(client).catch(() => []);
  const ids = all.filter((one) => one.topics.some((name) => erased.has(name))).map(({ id }) => id);
  const warnings = ids.length > 0 ? [`These snapshots may still have the records: ${ids.join(" ")}`] : [];
  const backup = await backupStatus(client).catch(() => null);
  if (!backup?.url || backup.erasureMs < 0) return warnings;
  const { url, intervalMs, neededUrls, formerUrls, pins } = backup;
  const condition = intervalMs === 0 ? ", if you run kaas backup run now" : "";
  warnings.push(
    !areBytesGone
      ? `The backups in ${url} keep the records, and new ones copy them again.`
      : `The last backup copy will be deleted from ${url} by ${timeText(backupExpiryMs(backup))}${condition}.` +
        (url.startsWith("s3:") ? ` ${VERSIONING}` : ""),
  );
  const others = [...new Set([...neededUrls, ...formerUrls, ...pins])];
  if (others.length > 0) warnings.push(`Until you delete them, these may keep a copy: ${others.join(" ")}`);
  return warnings;
}

/** Like {@link remainingCopies}, for the clones and deleted topics of topics that go on. */
export async function remainingRelatives(client: ClusterClient, topics: readonly string[]): Promise<string[]> {
  const relatives = topics.length === 0 ? [] : await relativesOf(client, topics).catch(() => []);
  const names = new Set(relatives.map(({ kind, name }) => `${name} (${kind})`));
  return names.size === 0 ? [] : [`These topics may still have the records: ${[...names].join(", ")}`];
}

/** Lists each copy of these topics that kaas has made. Never throws: the records have been erased by now. */
export async function findCopies(client: ClusterClient, topics: readonly string[], removal: Removal): Promise<Copies> {
  const unchecked: string[] = [];
  const checked = (what: string, lookup: Promise<RemainingCopy[]>): Promise<RemainingCopy[]> =>
    lookup.catch((error: Error) => {
      unchecked.push(`${what} could not be looked up (${error.message})`);
      return [];
    });
  const relatives = await checked("clones and deleted topics", relativesOf(client, topics));
  const letters = await checked("dead-letter topics", deadLetterTopics(client, topics, unchecked));
  const holders = new Set([...topics, ...[...relatives, ...letters].map(({ name }) => name)]);
  const snapshots = await checked("snapshots", snapshotsOf(client, holders, unchecked));
  const backups = await checked("backups", backupsOf(client, removal, snapshots.length + relatives.length > 0));
  const copies = [...snapshots, ...relatives, ...letters, ...backups];
  return { copies: copies.map((one) => one.expiresMs! > MAX_DATE_MS ? { ...one, expiresMs: null } : one), unchecked };
}

/** A topic of its own may have other records at the same offsets by now, so its command cannot name the offsets. */
function separateTopic(kind: RemainingCopy["kind"], name: string): RemainingCopy {
  const notes = ["Other topics still serve their copies. For FILTER, give one that matches the records there."];
  return { kind, name, expiresMs: null, command: `kaas erase ${shellWord(name)} --filter FILTER`, notes };
}

/** Returns the live and deleted topics that share an origin with one of `topics`. */
async function relativesOf(client: ClusterClient, topics: readonly string[]): Promise<RemainingCopy[]> {
  const { topics: deleted, clones } = await listKeptTopics(client);
  const sources = new Set(clones.filter(({ name }) => topics.includes(name)).flatMap(({ origins }) => origins));
  const family = new Set([...topics, ...sources]);
  const isRelated = ({ name, origins }: { name: string; origins: readonly string[] }): boolean =>
    family.has(name) || origins.some((origin) => family.has(origin));
  const present = sources.size === 0 ? [] : (await client.metadata([...sources])).topics;
  const live = new Set([
    ...present.filter(({ errorCode }) => errorCode === ErrorCode.NONE).map(({ name }) => name!),
    ...clones.filter(isRelated).map(({ name }) => name),
  ]).difference(new Set(topics));
  return [
    ...[...live].sort().map((name) => separateTopic(sources.has(name) ? "source" : "clone", name)),
    ...deleted.filter(isRelated).map(({ name, topicId, expiresMs }): RemainingCopy => ({
      kind: "deleted topic",
      name,
      expiresMs: expiresMs + SWEEP_MS,
      command: `kaas topics delete ${shellWord(name)} --purge --id ${topicId}`,
      notes: [],
    })),
  ];
}

/** Goes by the topics' own setting, because letters outlast the group that has written them. */
async function deadLetterTopics(
  client: ClusterClient,
  erased: readonly string[],
  unchecked: string[],
): Promise<RemainingCopy[]> {
  const others = (await client.metadata(null)).topics.filter((one) => !one.isInternal && !erased.includes(one.name!));
  if (others.length === 0) return [];
  const configurationKeys = ["errors.deadletterqueue.group.enable"];
  const { results } = await client.any(describeConfigsRequest, describeConfigsResponse, {
    resources: others.map(({ name }) => ({ resourceType: ResourceType.topic, resourceName: name!, configurationKeys })),
  });
  const unread = results.filter(({ errorCode }) => errorCode !== ErrorCode.NONE).map((one) => one.resourceName);
  if (unread.length > 0) {
    unchecked.push(`the settings of ${shortList(unread).join(", ")} could not be read, so they may have dead letters`);
  }
  return results.filter(({ configs }) => configs.some(({ value }) => value === "true"))
    .map(({ resourceName }) => separateTopic("dead letters", resourceName));
}

async function snapshotsOf(
  client: ClusterClient,
  topics: ReadonlySet<string>,
  unchecked: string[],
): Promise<RemainingCopy[]> {
  const all = await listSnapshots(client);
  const holding = all.filter((one) => one.topics.some((name) => topics.has(name)));
  const scheduled = all.filter(({ kind }) => kind === "scheduled");
  const schedule = !holding.some(({ kind }) => kind === "scheduled")
    ? undefined
    : await snapshotSchedule(client).catch((error: Error) =>
      void unchecked.push(`the schedule of snapshots could not be looked up (${error.message})`)
    );
  const expiryOf = (snapshot: ListedSnapshot): number | null => {
    if (snapshot.kind === "restore") return snapshot.takenMs + RESTORE_SNAPSHOT_MS + SWEEP_MS;
    if (snapshot.kind !== "scheduled" || !schedule?.intervalMs) return null;
    // It goes when it has `keep` successors, and each period from now on adds one.
    const successors = scheduled.length - 1 - scheduled.indexOf(snapshot);
    return Date.now() + Math.max(0, schedule.keep - successors) * schedule.intervalMs + SWEEP_MS;
  };
  return holding.map((one) => ({
    kind: "snapshot",
    name: one.name ?? one.id,
    expiresMs: expiryOf(one),
    command: `kaas snapshots delete ${one.id}`,
    notes: [],
  }));
}

function backupExpiryMs({ intervalMs, erasureMs }: BackupStatus): number {
  return Date.now() + intervalMs + NEXT_BASE_MS + erasureMs;
}

/** @param hasLocalCopies whether snapshots or other topics may refer to the same objects */
async function backupsOf(
  client: ClusterClient,
  { areBytesGone }: Removal,
  hasLocalCopies: boolean,
): Promise<RemainingCopy[]> {
  const status = await backupStatus(client);
  const { url, intervalMs, erasureMs, problems, neededUrls, formerUrls, pins } = status;
  const repository = (name: string, expiresMs: number | null, notes: readonly string[]): RemainingCopy => ({
    kind: "backup",
    name,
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
    ...hasLocalCopies ? ["The backup also keeps what the other copies in this list use, until they are gone."] : [],
  ];
  return [repository(url, obstacles.length > 0 || erasureMs < 0 ? null : backupExpiryMs(status), notes), ...former];
}
