/** Reads cluster information from the data folder, without contacting a broker. */

import { systemClock, until } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { StoredPlacement } from "../../cluster/controller/placement.ts";
import { type LeaseRecord, parseLease } from "../../cluster/lease/lease.ts";
import type { Assignment } from "../../cluster/membership/assignment.ts";
import { AssignmentFile } from "../../cluster/membership/assignment_file.ts";
import { brokerName, type BrokerRecord, parseBrokerRecord } from "../../cluster/membership/broker_record.ts";
import type { ReportedBroker } from "../../cluster/membership/cluster_report.ts";
import { retiredWorkers } from "../../cluster/membership/worker_ids.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { DamagedFileError, JsonFile } from "../../volume/disk/json_file.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import { clusterFolderOf, clusterPath } from "../../volume/layout.ts";

/** The cluster state recorded on the volume. */
export interface VolumeCluster {
  readonly controller: LeaseRecord | null;
  readonly assignment: Assignment | null;
  readonly brokers: readonly ReportedBroker[];
}

const POLL_INTERVAL_MS = 100;

/** Reads `DATA/__cluster`. With `watch`, polls until it is clear which brokers are alive. @throws {CommandFailure} */
export async function readVolume(dataFolder: string, { watch }: { readonly watch: boolean }): Promise<VolumeCluster> {
  return await withStoredPlacement(dataFolder, async (placement) => ({
    brokers: await placement.brokers(),
    controller: await readLease(dataFolder),
    assignment: await readAssignment(dataFolder),
  }), { watch });
}

/** Returns the records of the brokers that run, which may take a session timeout. @throws {DiskError | DamagedFileError} */
export async function runningBrokers(dataFolder: string): Promise<BrokerRecord[]> {
  const records = await brokerRecords(dataFolder);
  const renewed = await watchRenewals(dataFolder, records);
  return records.filter(({ nodeId }) => renewed.has(nodeId));
}

/** Watches the controller's lease until that is renewed, released or expired. @throws {DiskError} @throws {DamagedFileError} */
export async function isControllerRunning(dataFolder: string): Promise<boolean> {
  const first = await readLease(dataFolder);
  if (first === null || first.released) return false;
  const hasChanged = async () => JSON.stringify(await readLease(dataFolder)) !== JSON.stringify(first);
  return await until(systemClock, hasChanged, { intervalMs: POLL_INTERVAL_MS, timeoutMs: first.durationMs }) &&
    !(await readLease(dataFolder))?.released;
}

function readLease(dataFolder: string): Promise<LeaseRecord | null> {
  return new JsonFile(realDisk, clusterPath(dataFolder, "controller.lease"), parseLease).readOrThrow();
}

/** Runs `run` on the cluster of a data folder. Without `watch`, all brokers seem to be down. @throws {CommandFailure} */
export async function withStoredPlacement<T>(
  dataFolder: string,
  run: (placement: StoredPlacement) => Promise<T>,
  { watch } = { watch: true },
): Promise<T> {
  const assignment = () => readAssignment(dataFolder);
  let renewed: Set<number> | undefined;
  const observations = async () => {
    const records = await brokerRecords(dataFolder);
    // Sessions are watched once. From then on, the controller's view of a session that it lists is newer.
    const listed = renewed && (await assignment())?.brokers;
    renewed ??= watch ? await watchRenewals(dataFolder, records) : new Set();
    return records.map((record) => {
      const known = listed?.find(({ id, brokerEpoch }) =>
        id === brokerName(record.nodeId) && brokerEpoch === record.epoch
      );
      return { record, alive: known ? known.health !== "dead" : renewed!.has(record.nodeId) };
    });
  };
  try {
    return await run(new StoredPlacement(realDisk, dataFolder, { assignment, observations }));
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
    throw new CommandFailure(
      `cannot use the cluster of ${dataFolder}: ${errorText(error)}`,
    );
  }
}

/** Reads only the assignment. @throws {DiskError} */
export function readAssignment(dataFolder: string): Promise<Assignment | null> {
  return new AssignmentFile(realDisk, clusterFolderOf(dataFolder)).readOrThrow();
}

async function brokerRecords(dataFolder: string): Promise<BrokerRecord[]> {
  const folder = clusterPath(dataFolder, "brokers");
  const records: BrokerRecord[] = [];
  for (const { name } of await realDisk.list(folder)) {
    if (!/^\d+\.json$/.test(name)) continue;
    const record = await new JsonFile(realDisk, `${folder}/${name}`, parseBrokerRecord).readOrThrow();
    if (record !== null) records.push(record);
  }
  const retired = retiredWorkers(records);
  return records.filter(({ nodeId }) => !retired.has(nodeId)).sort((a, b) => a.nodeId - b.nodeId);
}

/** Returns the node ids of the brokers that renew their session in time. */
async function watchRenewals(dataFolder: string, first: readonly BrokerRecord[]): Promise<Set<number>> {
  const renewed = new Set<number>();
  const waited = first.filter(({ released }) => !released);
  // A broker is alive until its session has gone unrenewed for its whole duration.
  const timeoutMs = Math.max(0, ...waited.map(({ durationMs }) => durationMs));
  await until(systemClock, async () => {
    for (const record of await brokerRecords(dataFolder)) {
      const before = first.find(({ nodeId }) => nodeId === record.nodeId);
      const isRenewed = before === undefined || record.renewals !== before.renewals || record.epoch !== before.epoch;
      if (isRenewed) renewed.add(record.nodeId);
    }
    return renewed.size >= waited.length;
  }, { intervalMs: POLL_INTERVAL_MS, timeoutMs });
  return renewed;
}
