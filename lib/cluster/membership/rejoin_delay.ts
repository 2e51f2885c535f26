/**
 * A replaced pod has the old name and a new address, and DNS caches give the old address for a while. Clients that were
 * sent there would hang until their connection times out. So the broker stays away until those caches have expired.
 */

import { until } from "../../base/clock.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { type MachineIdentity, sameBoot } from "../../volume/disk/machine.ts";
import type { Platform } from "../../volume/platform.ts";
import { LeaseWatch } from "../lease/lease_watch.ts";
import { parseBrokerRecord } from "./broker_record.ts";
import { brokersFolder } from "./membership.ts";
import { brokerIdOf } from "./worker_ids.ts";

export interface RejoinOptions {
  readonly dataFolder: string;
  readonly machine: MachineIdentity;
  readonly nodeId: number;
  readonly delayMs: number;
  readonly sessionMs: number;
}

/**
 * Waits for the delay if this node id has served before, but only while another broker serves.
 * @throws {DiskError}
 */
export async function awaitRejoin({ disk, clock, logger }: Platform, options: RejoinOptions): Promise<void> {
  const { dataFolder, machine, nodeId, delayMs, sessionMs } = options;
  const folder = brokersFolder(dataFolder);
  const { value: former } = await new JsonFile(disk, `${folder}/${nodeId}.json`, parseBrokerRecord).read();
  // A container that has crashed is restarted in its pod, at the same address.
  if (former === undefined || (!former.released && sameBoot(machine, former.process))) return;
  const brokers = new LeaseWatch({ disk, clock, folder, durationMs: sessionMs, parse: parseBrokerRecord });
  const isNeeded = async () => {
    await brokers.observe();
    return !brokers.observations().some(({ alive, record }) =>
      alive && !record.draining && brokerIdOf(record.nodeId) !== nodeId
    );
  };
  if (await isNeeded()) return;
  logger.info("waiting for DNS caches to forget this broker's former address", { delayMs });
  await until(clock, isNeeded, { intervalMs: brokers.pollIntervalMs(), timeoutMs: delayMs });
}
