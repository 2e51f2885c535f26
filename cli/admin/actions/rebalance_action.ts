/** Implements `kaas rebalance`. */

import { planRebalance, type Rebalance } from "../../../lib/admin/operations/changes/rebalance.ts";
import type { BalancePolicy } from "../../../lib/cluster/membership/balance_policy.ts";
import type { CommandContext } from "../../command_context.ts";
import { outcomeOf, printOutcome } from "../perform.ts";
import { type SourceOptions, withPlacement } from "./cluster_actions.ts";

export interface RebalanceOptions extends SourceOptions {
  readonly by?: BalancePolicy["by"] | undefined;
  readonly release?: true | undefined;
  readonly dryRun?: true | undefined;
  readonly timeout?: number | undefined;
}

export function rebalance(context: CommandContext, options: RebalanceOptions): Promise<void> {
  const { by, release, dryRun, timeout } = options;
  const params: Rebalance = { by, release, dryRun, timeoutMs: timeout && timeout * 1000 };
  return withPlacement(context, options, async (placement, client) => {
    printOutcome(
      context,
      options,
      await outcomeOf(context, options, client, (one) => planRebalance(placement, one), params),
    );
  });
}
