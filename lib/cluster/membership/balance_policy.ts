/**
 * The balance policy in `DATA/__cluster/balance.json`, written by `kaas rebalance` and applied by the controller.
 * Without the file, every broker gets the same number of partitions.
 */
import * as z from "zod";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";
import { balancePolicySchema } from "./assignment.ts";
import { lastAssignment } from "./assignment_file.ts";

/** How partitions are spread over brokers. */
export type BalancePolicy = z.infer<typeof balancePolicySchema>;

/** Applies if the file does not exist. */
export const defaultBalancePolicy: BalancePolicy = { by: "count", releases: 0 };

/** Returns the interval at which an automatic rebalance may begin: 0 if none is set, and null for never. */
export function rebalanceIntervalMs(config: BrokerConfig): number | null {
  if (!config.get("auto.leader.rebalance.enable")) return null;
  const name = "leader.imbalance.check.interval.seconds";
  return config.given()[name] === undefined ? 0 : 1000 * config.get(name);
}

/** Returns whether an operator has asked for a rebalance since the policy `applied`. */
export function asksForRebalance(policy: BalancePolicy, applied = defaultBalancePolicy): boolean {
  return policy.by !== applied.by || policy.releases > applied.releases ||
    (policy.requests ?? 0) > (applied.requests ?? 0);
}

function fileIn(disk: Disk, dataFolder: string): JsonFile<BalancePolicy> {
  return new JsonFile(disk, clusterPath(dataFolder, "balance.json"), balancePolicySchema.parse);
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
