/** Implements `kaas drain` and `kaas forget`. */

import {
  countedDuties,
  type Drain,
  planDrain,
  planDrainCancellation,
  planForgetting,
} from "../../../lib/admin/operations/changes/drain.ts";
import { type Outcome } from "../../../lib/admin/operations/changes/plan.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import type { Placement } from "../../../lib/cluster/controller/placement.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions } from "../cluster_options.ts";
import { outcomeOf, perform, printOutcome } from "../perform.ts";
import { type SourceOptions, withPlacement } from "./cluster_actions.ts";

export interface DrainOptions extends SourceOptions {
  readonly timeout?: number | undefined;
  readonly partitionTimeout?: number | undefined;
  readonly retries?: number | undefined;
  readonly cancel?: true | undefined;
  readonly status?: true | undefined;
}

export async function drain(context: CommandContext, nodeId: number, options: DrainOptions): Promise<void> {
  if (options.cancel === true && options.status === true) {
    throw new UsageError(["--cancel and --status are mutually exclusive"]);
  }
  // Each event is one line.
  const printJson = (json: unknown) => context.terminal.out(`${JSON.stringify(json)}\n`);
  const inMs = (seconds: number | undefined) => seconds && Math.round(seconds * 1000);
  await withPlacement(context, options, async (placement, client) => {
    const outcome = options.status
      ? await statusOf(placement, nodeId)
      : options.cancel
      ? await outcomeOf(context, options, client, (one) => planDrainCancellation(placement, one), { nodeId })
      : await outcomeOf<Drain>(context, options, client, (one) => planDrain(placement, one), {
        nodeId,
        timeoutMs: inMs(options.timeout),
        partitionTimeoutMs: inMs(options.partitionTimeout),
        retries: options.retries,
        ...options.json && { onMoved: printJson },
      });
    printOutcome(context, {}, options.json ? { ...outcome, lines: [JSON.stringify(outcome.result)] } : outcome);
  });
}

export function forget(context: CommandContext, nodeId: number, options: ConnectedOptions): Promise<void> {
  return perform(context, options, planForgetting, { nodeId });
}

async function statusOf(placement: Placement, nodeId: number): Promise<Outcome> {
  const left = await placement.drain({ nodeId, action: "status" });
  const { wasOrdered: draining, names, moving } = left;
  const state = !draining ? "not draining" : names.length > 0 ? "draining" : "drained";
  const moves = moving.length === 0 ? "" : `; moving: ${moving.join(", ")}`;
  return {
    result: { nodeId, draining, left: names, moving },
    lines: [`broker ${nodeId} is ${state} and leads ${countedDuties(left)}${moves}`],
  };
}
