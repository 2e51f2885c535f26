/**
 * The balance policy in `DATA/__cluster/balance.json`, written by `kaas admin rebalance` and applied by the controller.
 * Without the file, every broker gets the same number of partitions.
 */
import * as z from "zod";
import { DamagedFileError, readJson, replaceJson } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { balancePolicySchema } from "./assignment.ts";
import { lastAssignment } from "./assignment_file.ts";

/** How partitions are spread over brokers. */
export type BalancePolicy = z.infer<typeof balancePolicySchema>;

/** Applies if the file does not exist. */
export const defaultBalancePolicy: BalancePolicy = { by: "count", releases: 0 };

function pathIn(dataFolder: string): string {
  return `${dataFolder}/__cluster/balance.json`;
}

/** Reads the volume's policy. If its file is damaged, returns the copy in the assignment. @throws {DiskError} */
export async function readBalancePolicy(disk: Disk, dataFolder: string): Promise<BalancePolicy> {
  try {
    return await readJson(disk, pathIn(dataFolder), (json) => balancePolicySchema.parse(json)) ?? defaultBalancePolicy;
  } catch (error) {
    if (!(error instanceof DamagedFileError)) throw error;
    return (await lastAssignment(disk, dataFolder))?.balance ?? defaultBalancePolicy;
  }
}

/** Sets the policy; durable when it resolves. @throws {DiskError} */
export async function writeBalancePolicy(disk: Disk, dataFolder: string, policy: BalancePolicy): Promise<void> {
  await replaceJson(disk, pathIn(dataFolder), policy);
}
