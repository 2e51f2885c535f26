/** `DATA/.standby@kaas/standby.json`. No broker starts on the data folder while this file exists. */

import * as z from "zod";
import { STANDBY_STATE } from "../../cluster/controller/startup_checks.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { Fence } from "../../volume/fence.ts";
import { STANDBY_FOLDER } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import type { StoreAccess } from "../store_work.ts";

const stateSchema = z.object({
  /** The URL of the repository that the standby follows. */
  url: z.string(),
  /** The keys of the objects that the standby could not read. Absent until it has gone through a whole backup. */
  lost: z.array(z.string()).optional(),
  /** Whether the data folder still has files of the cluster that it once held. */
  isRewinding: z.boolean().optional(),
  /** While `isRewinding`: the former cluster's other data folders, which must be emptied too. */
  otherFolders: z.array(z.string()).optional(),
  /** Whether a restore wrote this state. A restore runs as the promotion of a standby that has copied nothing. */
  isRestore: z.boolean().optional(),
  /** The running or interrupted promotion, if any. `report` is set once all files have been restored. */
  attempt: z.object({ id: z.string(), number: z.int().optional(), report: z.unknown().optional() }).optional(),
});
export type StandbyState = z.infer<typeof stateSchema>;

/** A data folder that is a standby's, or is to become one. */
export interface StandbyVolume extends Platform {
  readonly dataFolder: string;
  readonly access: StoreAccess;
}

export function standbyStateFile(
  { disk, dataFolder }: Pick<StandbyVolume, "disk" | "dataFolder">,
): JsonFile<StandbyState> {
  return new JsonFile(disk, `${dataFolder}/${STANDBY_STATE}`, stateSchema.parse);
}

export function mirrorFolder({ dataFolder }: StandbyVolume): string {
  return `${dataFolder}/${STANDBY_FOLDER}`;
}

/** Deposes the standby or promotion that is running. @throws {DiskError} */
export function fenceStandby(volume: StandbyVolume, verify?: () => Promise<boolean>): Promise<Fence> {
  return Fence.acquire(volume.disk, mirrorFolder(volume), { role: "standby", epoch: 0, verify });
}
