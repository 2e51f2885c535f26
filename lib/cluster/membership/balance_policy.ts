/**
 * The balance policy in `DATA/__cluster/balance.json`, written by `kaas rebalance` and applied by the controller.
 * Without the file, every broker gets the same number of partitions.
 */
import * as z from "zod";
import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { balancePolicySchema } from "./assignment.ts";
import { lastAssignment } from "./assignment_file.ts";

/** How partitions are spread over brokers. */
export type BalancePolicy = z.infer<typeof balancePolicySchema>;

/** Applies if the file does not exist. */
export const defaultBalancePolicy: BalancePolicy = { by: "count", releases: 0 };

function fileIn(disk: Disk, dataFolder: string): JsonFile<BalancePolicy> {
  return new JsonFile(disk, `${dataFolder}/__cluster/balance.json`, balancePolicySchema.parse);
}

/** Reads the volume's policy. If its file is damaged, returns the copy in the assignment. @throws {DiskError} */
export async function readBalancePolicy(disk: Disk, dataFolder: string): Promise<BalancePolicy> {
  const { kind, value } = await fileIn(disk, dataFolder).read();
  return (kind === "damaged" ? (await lastAssignment(disk, dataFolder))?.balance : value) ?? defaultBalancePolicy;
}

/** Sets the policy; durable when it resolves. @throws {DiskError} */
export async function writeBalancePolicy(disk: Disk, dataFolder: string, policy: BalancePolicy): Promise<void> {
  await fileIn(disk, dataFolder).write(unfenced(disk), policy);
}
