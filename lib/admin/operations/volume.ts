/** Reads cluster information from the data folder, without contacting a broker. */

import { systemClock, until } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { readDrainRequests } from "../../cluster/controller/drain_requests.ts";
import { type Assignment, parseAssignment } from "../../cluster/membership/assignment.ts";
import { type BrokerRecord, parseBrokerRecord } from "../../cluster/membership/broker_record.ts";
import { reportBroker, type ReportedBroker } from "../../cluster/membership/cluster_report.ts";
import { type LeaseRecord, parseLease } from "../../cluster/lease/lease.ts";
import { brokerIdOf, retiredWorkers, workerOf } from "../../cluster/membership/worker_ids.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import { DamagedFileError, JsonFile } from "../../volume/disk/json_file.ts";

/** The cluster state recorded on the volume. */
export interface VolumeCluster {
  readonly controller: LeaseRecord | null;
  readonly assignment: Assignment | null;
  readonly brokers: readonly ReportedBroker[];
}

const POLL_INTERVAL_MS = 100;

/** Reads `DATA/__cluster`. With `watch`, polls until it is clear which brokers are alive. @throws {CommandFailure} */
export async function readVolume(dataFolder: string, { watch }: { readonly watch: boolean }): Promise<VolumeCluster> {
  try {
    const first = await brokerRecords(dataFolder);
    const renewed = watch ? await watchRenewals(dataFolder, first) : new Set<number>();
    const [controller, assignment, drains] = await Promise.all([
      new JsonFile(realDisk, `${dataFolder}/__cluster/controller.lease`, parseLease).readOrThrow(),
      readAssignment(dataFolder),
      readDrainRequests(realDisk, dataFolder),
    ]);
    const brokers = first.map((record) =>
      reportBroker(record, assignment, {
        alive: renewed.has(record.nodeId),
        draining: drains.has(brokerIdOf(record.nodeId)),
      })
    );
    return { controller, assignment, brokers };
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
    throw new CommandFailure(`cannot read the cluster of ${dataFolder}: ${errorText(error)}`);
  }
}

/** Reads only the assignment. @throws {DiskError} */
export function readAssignment(dataFolder: string): Promise<Assignment | null> {
  return new JsonFile(realDisk, `${dataFolder}/__cluster/assignment.json`, parseAssignment).readOrThrow();
}

async function brokerRecords(dataFolder: string): Promise<BrokerRecord[]> {
  const folder = `${dataFolder}/__cluster/brokers`;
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

/** @throws {CommandFailure} unless the broker is known and another one can take over */
export function checkDrainable({ brokers }: VolumeCluster, folder: string, nodeId: number): void {
  if (workerOf(nodeId) > 0) throw new CommandFailure(`node ${nodeId} is a worker; drain broker ${brokerIdOf(nodeId)}`);
  const broker = brokers.find((one) => one.nodeId === nodeId);
  if (broker === undefined) throw new CommandFailure(`no broker ${nodeId} has ever registered in ${folder}`);
  if (!brokers.some((one) => brokerIdOf(one.nodeId) !== nodeId && one.state === "alive" && !one.draining)) {
    throw new CommandFailure("no other live broker can take over");
  }
}
