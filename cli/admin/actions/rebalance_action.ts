/** Implements `kaas admin rebalance`: plans the moves, writes the policy, and waits until it is applied. */

import { type Move, movesLeft, planRebalance, type Share } from "../../../lib/admin/operations/rebalance.ts";
import { readAssignment, readVolume, type VolumeCluster } from "../../../lib/admin/operations/volume.ts";
import { systemClock, until } from "../../../lib/base/clock.ts";
import { CommandFailure } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { type BalancePolicy, writeBalancePolicy } from "../../../lib/cluster/membership/balance_policy.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { ProgressBar } from "../../progress_bar.ts";
import { dataFolderOf } from "../../volume/data_folder.ts";
import { say, table } from "../connected.ts";
import type { VolumeOptions } from "./cluster_actions.ts";
import { DamagedFileError } from "../../../lib/volume/disk/json_file.ts";

export interface RebalanceOptions extends VolumeOptions {
  readonly by?: BalancePolicy["by"] | undefined;
  readonly release?: true | undefined;
  readonly dryRun?: true | undefined;
  readonly timeout?: number | undefined;
}

const DEFAULT_TIMEOUT_S = 60;
const POLL_INTERVAL_MS = 100;

export async function rebalance(context: CommandContext, options: RebalanceOptions): Promise<void> {
  const folder = await dataFolderOf(context, options);
  await context.giveUp("env", "net");
  try {
    await rebalanceVolume(context, folder, options);
  } catch (error) {
    if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
    throw new CommandFailure(errorText(error));
  }
}

async function rebalanceVolume(context: CommandContext, folder: string, options: RebalanceOptions): Promise<void> {
  const volume = await readVolume(folder, { watch: true });
  const { policy, moves, shares, isPolicyNew } = await planRebalance(volume, folder, options);
  if (options.dryRun === true) {
    return say(context, options, { dryRun: true, by: policy.by, moves, shares }, () => shown(policy, moves, shares));
  }
  if (!volume.brokers.some(({ state }) => state === "alive")) throw new CommandFailure("no broker is alive");
  if (isPolicyNew) await writeBalancePolicy(realDisk, folder, policy);
  const left = await watch(context, folder, volume, policy, moves.length, options);
  if (left !== null) {
    throw new CommandFailure(
      `${left}; the policy stays in effect and rebalancing continues. See kaas admin partitions`,
    );
  }
  const result = { dryRun: false, by: policy.by, moves, shares };
  say(context, options, result, () => moves.length === 0 ? `balanced by ${policy.by}\n` : shown(policy, moves, shares));
}

/** Waits until the policy is applied and all moves are done. Returns null, or the reason for a timeout. */
async function watch(
  { terminal }: CommandContext,
  folder: string,
  volume: VolumeCluster,
  policy: BalancePolicy,
  total: number,
  { timeout }: RebalanceOptions,
): Promise<string | null> {
  const bar = new ProgressBar(terminal, systemClock, total);
  const timeoutMs = (timeout ?? DEFAULT_TIMEOUT_S) * 1000;
  let done = 0;
  let reason = "";
  const isBalanced = await until(systemClock, async () => {
    const assignment = await readAssignment(folder);
    const isObeyed = (assignment?.balance?.releases ?? 0) >= policy.releases &&
      (assignment?.balance?.by ?? "count") === policy.by;
    const moving = assignment === null ? total : await movesLeft(folder, volume, assignment, policy);
    if (isObeyed && moving === 0) return true;
    reason = isObeyed ? `${counted(moving, "partition")} still moving` : "no controller has applied the policy yet";
    bar.advance(Math.max(0, Math.min(total, total - moving) - done), `${counted(moving, "partition")} moving`);
    done = Math.max(done, total - moving);
    return false;
  }, { intervalMs: POLL_INTERVAL_MS, timeoutMs }).finally(() => bar.end());
  return isBalanced ? null : reason;
}

function shown({ by }: BalancePolicy, moves: readonly Move[], shares: readonly Share[]): string {
  const kib = (bytes: number) => (bytes / 1024).toFixed(1);
  const moveTable = moves.length === 0 ? "" : `${
    table(
      ["PARTITION", "FROM", "TO", "#KIB/S"],
      moves.map((move) => [move.partition, move.from, move.to, kib(move.bytesPerSecond)]),
    )
  }\n`;
  const shareTable = table(
    ["BROKER", "#PARTITIONS", "#AFTER", "#KIB/S", "#AFTER"],
    shares.map(({ broker, partitions, bytesPerSecond }) => [broker, ...partitions, ...bytesPerSecond.map(kib)]),
  );
  return `by ${by}: ${
    moves.length === 0 ? "nothing has to move" : `${counted(moves.length, "move")}`
  }\n${moveTable}${shareTable}`;
}
