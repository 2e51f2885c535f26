/**
 * Raises the format of a volume, which is safe only when every process with a session can read the new format.
 *
 * - The raising process announces the format on the volume, and then reads all leases.
 * - Every other process writes its lease, with the highest format that it knows, and then looks for an announcement.
 *   It does so for each session, because it may have been paused for any time since the last one.
 *
 * So at least one of the two sees the other. `cluster.json` gets the format last, and only then may the format be used.
 */

import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { sleep } from "../../base/clock.ts";
import { type Component, polling } from "../../base/lifecycle.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { clusterFolderOf, entryPath } from "../../volume/layout.ts";
import {
  announcementPath,
  FORMAT_VERSION,
  OLDEST_PEER_FORMAT,
  requireKnownFormat,
  type VolumeFormat,
} from "../../volume/state/format_version.ts";
import { formatOf, type LeaseRecord, parseLease } from "../lease/lease.ts";
import { LeaseWatch } from "../lease/lease_watch.ts";
import { brokersFolder } from "../membership/membership.ts";
import { controllersFolder, type VolumeView } from "./create_controller.ts";

/** The oldest release whose brokers this one can join: the previous one. */
const OLDEST_PEER = "0.9.0";

const RAISE_RETRY_MS = 2000;

type Volume = Pick<VolumeView, "disk" | "clock" | "dataFolder" | "durationMs">;

/** A broker or controller is running that cannot read the new format, or that is too old to join. */
export class OlderVersionError extends Error {
  override readonly name = "OlderVersionError";

  constructor(dataFolder: string, { holder, process }: LeaseRecord) {
    super(
      `cannot upgrade ${dataFolder}: ${holder} on ${process.host} runs an earlier version of kaas; ` +
        "stop all brokers and controllers of that version first",
    );
  }
}

/**
 * Raises the format to {@link FORMAT_VERSION}, unless processes of the previous release are running. Once started, the result
 * then does so when the last of them has gone.
 * @throws like {@link raiseFormat}
 */
export async function upgradeFormat(volume: Volume): Promise<VolumeFormat & Partial<Component>> {
  const format = { isCurrent: false };
  async function attempt(): Promise<void> {
    format.isCurrent ||= await raiseFormat(volume, FORMAT_VERSION).then(() => true, async (error) => {
      const present = error instanceof OlderVersionError && await requireKnownFormat(volume.disk, volume.dataFolder);
      return present === OLDEST_PEER_FORMAT ? false : Promise.reject(error);
    });
  }
  await attempt();
  if (format.isCurrent) return format;
  const attempts = new CoalescedTask(() => attempt().catch(() => {}));
  return Object.assign(format, polling(volume.clock, RAISE_RETRY_MS, () => void attempts.run("")));
}

/**
 * Resolves when the volume durably has `format`, and no process that cannot read it has a session or will get one.
 * Waits for the sessions of crashed processes to expire. A missing `cluster.json` is left to the caller.
 * @throws {OlderVersionError}
 * @throws {UnknownFormatError} if the volume has a later format
 * @throws {DiskError}
 */
export async function raiseFormat(volume: Volume, format: number): Promise<void> {
  const { disk, dataFolder } = volume;
  const present = await requireKnownFormat(disk, dataFolder, format);
  if (present === format) return;
  const clusterFolder = clusterFolderOf(dataFolder);
  const folders = [brokersFolder(dataFolder), controllersFolder(dataFolder)];
  const watches = folders.map((folder) => new LeaseWatch({ ...volume, folder, parse: parseLease }));
  watches.push(new LeaseWatch({ ...volume, folder: clusterFolder, names: /^controller\.lease$/, parse: parseLease }));
  const isOlder = (record: LeaseRecord) => formatOf(record) < format;
  // An announcement would keep the processes of a running cluster from starting again.
  await awaitOlderSessions(volume, watches, isOlder);

  await createMarker(disk, announcementPath(dataFolder, format));
  await disk.syncFolder(clusterFolder);
  await awaitOlderSessions(volume, watches, isOlder);

  const file = new JsonFile(disk, entryPath(clusterFolder, "cluster.json"), (json) => json);
  const { value } = await file.read();
  if (value !== undefined) await file.write(unfenced(disk), { ...value, formatVersion: format });
}

/**
 * Keeps a broker from joining brokers before {@link OLDEST_PEER}, also if they have the same format: calls between brokers
 * negotiate no version. Waits for the sessions of crashed ones to expire.
 * @throws {OlderVersionError} @throws {DiskError}
 */
export async function refuseOlderReleases(volume: Volume, brokers: LeaseWatch<LeaseRecord>): Promise<void> {
  const isOlder = ({ version = "0.0.0" }: LeaseRecord) => sortable(version) < sortable(OLDEST_PEER);
  await brokers.observe();
  if (brokers.observations().some(({ record }) => isOlder(record))) {
    await awaitOlderSessions(volume, [brokers], isOlder);
  }
}

/** Waits until the sessions of all older processes have ended. @throws {OlderVersionError} */
async function awaitOlderSessions(
  { clock, dataFolder }: Volume,
  watches: readonly LeaseWatch<LeaseRecord>[],
  isOlder: (record: LeaseRecord) => boolean,
): Promise<void> {
  const firstRenewals = new Map<string, number>();
  while (true) {
    for (const watch of watches) await watch.observe();
    const leases = watches.flatMap((watch) => watch.observations());
    const older = leases.filter(({ alive, record }) => alive && isOlder(record));
    if (older.length === 0 && watches.every(({ isComplete }) => isComplete)) return;
    for (const { record } of older) {
      const first = firstRenewals.get(record.incarnation) ?? record.renewals;
      if (record.renewals > first) throw new OlderVersionError(dataFolder, record);
      firstRenewals.set(record.incarnation, first);
    }
    await sleep(clock, Math.min(...watches.map((watch) => watch.pollIntervalMs())));
  }
}

/** `localeCompare` could compare numbers too, but loading its collation would delay each start. */
function sortable(version: string): string {
  return version.replace(/\d+/g, (digits) => digits.padStart(6, "0"));
}
