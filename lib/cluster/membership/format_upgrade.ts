/**
 * Keeps write-ahead logs away from brokers of format 1, which would take a partition over without its newest records.
 *
 * No WAL file is begun while such a broker may be running, and the volume's format is raised before the first, so that no
 * such broker starts again. The same holds for the delta of an assignment.
 */

import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import type { Platform } from "../../volume/platform.ts";
import { WAL_FORMAT } from "../../volume/state/format_version.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import type { BrokerRecord } from "./broker_record.ts";
import { retiredWorkers } from "./worker_ids.ts";

/** A broker that has stopped cleanly may come back with the same version within this time. */
const RESTART_MS = 10 * 60_000;

export interface FormatUpgradeOptions extends Omit<Platform, "random"> {
  readonly dataFolder: string;
  readonly brokers: LeaseWatch<BrokerRecord>;
}

export class FormatUpgrade {
  #isRaised = false;
  #reported = "";

  constructor(private readonly options: FormatUpgradeOptions) {}

  /** Resolves to whether a file of format 2 may be begun. The format is durable then. @throws {DiskError} */
  async upgrade(): Promise<boolean> {
    const { disk, dataFolder } = this.options;
    if (!this.#isRaised && await this.#areAllCurrent()) this.#isRaised = await setFormat(disk, dataFolder, WAL_FORMAT);
    // An older broker may have checked the format just before it was raised.
    return this.#isRaised && await this.#areAllCurrent();
  }

  async #areAllCurrent(): Promise<boolean> {
    const { clock, logger, brokers } = this.options;
    await brokers.observe();
    const observations = brokers.observations();
    const retired = retiredWorkers(observations.map(({ record }) => record));
    // A broker whose session has merely expired may be paused, and would go on without checking the format.
    const mayReturn = ({ nodeId, released, writtenMs = 0 }: BrokerRecord) =>
      !retired.has(nodeId) && !(released && (this.#isRaised || clock.wallMs() - writtenMs > RESTART_MS));
    const older = observations
      .filter(({ record, alive }) => (record.formatVersion ?? 0) < WAL_FORMAT && (alive || mayReturn(record)));
    const nodeIds = older.map(({ record }) => record.nodeId).join();
    if (older.length > 0 && nodeIds !== this.#reported) {
      logger.warn("no write-ahead log until these brokers are upgraded or forgotten", { nodeIds });
    }
    this.#reported = nodeIds;
    return older.length === 0 && brokers.isComplete;
  }
}

/** Durably sets the volume's format. Returns false if `cluster.json` is missing or damaged. @throws {DiskError} */
export async function setFormat(disk: Disk, dataFolder: string, formatVersion: number): Promise<boolean> {
  const file = new JsonFile(disk, `${dataFolder}/__cluster/cluster.json`, (json) => json);
  const { value } = await file.read();
  if (value !== undefined) await file.write(unfenced(disk), { ...value, formatVersion });
  return value !== undefined;
}
