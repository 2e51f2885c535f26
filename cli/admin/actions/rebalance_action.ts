/** Implements `kaas rebalance`: plans the moves, writes the policy, and waits until it is applied. */

import { systemClock, until } from "../../../lib/base/clock.ts";
import { CommandFailure } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { table } from "../../../lib/base/text_table.ts";
import type { BrokerLoadChange, Move, Placement } from "../../../lib/cluster/controller/placement.ts";
import type { BalancePolicy } from "../../../lib/cluster/membership/balance_policy.ts";
import type { CommandContext } from "../../command_context.ts";
import { ProgressBar } from "../../progress_bar.ts";
import { printResult } from "../cluster_options.ts";
import { type SourceOptions, withPlacement } from "./cluster_actions.ts";

export interface RebalanceOptions extends SourceOptions {
  readonly by?: BalancePolicy["by"] | undefined;
  readonly release?: true | undefined;
  readonly dryRun?: true | undefined;
  readonly timeout?: number | undefined;
}

const DEFAULT_TIMEOUT_S = 60;
const POLL_INTERVAL_MS = 250;

export async function rebalance(context: CommandContext, options: RebalanceOptions): Promise<void> {
  await withPlacement(context, options, async (placement) => {
    const { dryRun = false } = options;
    const { by, moves, shares } = await placement.rebalance({ by: options.by, release: options.release, dryRun });
    const left = dryRun ? null : await watch(context, placement, moves.length, options);
    if (left !== null) {
      throw new CommandFailure(
        `${left}; the policy stays in effect and rebalancing continues. See kaas partitions`,
      );
    }
    printResult(
      context,
      options,
      { dryRun, by, moves, shares },
      () => dryRun || moves.length > 0 ? shown(by, moves, shares) : `balanced by ${by}\n`,
    );
  });
}

/** Waits until the policy is applied and all moves are done. Returns null, or the reason for a timeout. */
async function watch(
  { terminal }: CommandContext,
  placement: Placement,
  total: number,
  { timeout }: RebalanceOptions,
): Promise<string | null> {
  const bar = new ProgressBar(terminal, systemClock, total);
  const timeoutMs = (timeout ?? DEFAULT_TIMEOUT_S) * 1000;
  let done = 0;
  let reason = "";
  const isBalanced = await until(systemClock, async () => {
    const { isObeyed, isFinished, moves: { length: moving } } = await placement.rebalance({ dryRun: true });
    if (isFinished || (isObeyed && moving === 0)) return true;
    reason = isObeyed ? `${counted(moving, "partition")} still moving` : "no controller has applied the policy yet";
    bar.advance(Math.max(0, Math.min(total, total - moving) - done), `${counted(moving, "partition")} moving`);
    done = Math.max(done, total - moving);
    return false;
  }, { intervalMs: POLL_INTERVAL_MS, timeoutMs }).finally(() => bar.end());
  return isBalanced ? null : reason;
}

function shown(by: string, moves: readonly Move[], loads: readonly BrokerLoadChange[]): string {
  const kib = (bytes: number) => (bytes / 1024).toFixed(1);
  const moveTable = moves.length === 0 ? "" : `${
    table(
      ["PARTITION", "FROM", "TO", "#KIB/S"],
      moves.map((move) => [move.partition, move.from, move.to, kib(move.bytesPerSecond)]),
    )
  }\n`;
  const loadTable = table(
    ["BROKER", "#PARTITIONS", "#AFTER", "#KIB/S", "#AFTER"],
    loads.map(({ broker, partitions, bytesPerSecond }) => [broker, ...partitions, ...bytesPerSecond.map(kib)]),
  );
  return `by ${by}: ${
    moves.length === 0 ? "nothing has to move" : `${counted(moves.length, "move")}`
  }\n${moveTable}${loadTable}`;
}
