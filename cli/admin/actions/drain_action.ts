/** Implements `kaas drain`: orders the drain, and waits until the broker leads nothing. */

import { systemClock, until } from "../../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import type { DrainState, Placement } from "../../../lib/cluster/controller/placement.ts";
import type { CommandContext } from "../../command_context.ts";
import { ProgressBar } from "../../progress_bar.ts";
import { type SourceOptions, withPlacement } from "./cluster_actions.ts";

export interface DrainOptions extends SourceOptions {
  readonly timeout?: number | undefined;
  readonly partitionTimeout?: number | undefined;
  readonly retries?: number | undefined;
  readonly cancel?: true | undefined;
  readonly status?: true | undefined;
}

const DEFAULT_TIMEOUT_S = 60;
const DEFAULT_PARTITION_TIMEOUT_S = 10;
const DEFAULT_RETRIES = 2;
const POLL_INTERVAL_MS = 50;

export async function drain(context: CommandContext, nodeId: number, options: DrainOptions): Promise<void> {
  if (options.cancel === true && options.status === true) {
    throw new UsageError(["--cancel and --status are mutually exclusive"]);
  }
  const print = (json: unknown, text: string) =>
    context.terminal.out(`${options.json ? JSON.stringify(json) : text}\n`);
  await withPlacement(context, options, async (placement) => {
    if (options.cancel) {
      const { wasOrdered } = await placement.drain({ nodeId, action: "cancel" });
      print(
        { nodeId, draining: false, wasOrdered },
        `broker ${nodeId} ${wasOrdered ? "is no longer" : "was not"} being drained`,
      );
    } else if (options.status) {
      const left = await placement.drain({ nodeId, action: "status" });
      const { wasOrdered: draining, names, moving } = left;
      const state = !draining ? "not draining" : names.length > 0 ? "draining" : "drained";
      const moves = moving.length === 0 ? "" : `; moving: ${moving.join(", ")}`;
      print(
        { nodeId, draining, left: names, moving },
        `broker ${nodeId} is ${state} and leads ${countedDuties(left)}${moves}`,
      );
    } else await submitDrain(context, placement, nodeId, options);
  });
}

async function submitDrain(
  context: CommandContext,
  placement: Placement,
  nodeId: number,
  options: DrainOptions,
): Promise<void> {
  const { terminal } = context;
  const partitionTimeoutMs = (options.partitionTimeout ?? DEFAULT_PARTITION_TIMEOUT_S) * 1000;
  const before = await placement.drain({ nodeId, action: "start", partitionTimeoutMs: Math.round(partitionTimeoutMs) });
  const total = before.names.length;
  const bar = new ProgressBar(terminal, systemClock, total);
  const timeouts = new MoveTimeouts(partitionTimeoutMs * (1 + (options.retries ?? DEFAULT_RETRIES)));
  const timeoutMs = (options.timeout ?? DEFAULT_TIMEOUT_S) * 1000;
  let left = before;
  timeouts.observe(left);
  await until(systemClock, async () => {
    const now = await placement.drain({ nodeId, action: "status" });
    timeouts.observe(now);
    const [first] = now.moving;
    const waitsFor = first === undefined ? "" : `, now ${first}`;
    bar.advance(left.names.length - now.names.length, `${total - now.names.length} of ${total} moved${waitsFor}`);
    if (now.names.length !== left.names.length) {
      const event = { nodeId, moved: total - now.names.length, left: now.names.length, moving: now.moving };
      if (options.json === true) terminal.out(`${JSON.stringify(event)}\n`);
    }
    left = now;
    return left.names.length <= timeouts.givenUp.size;
  }, { intervalMs: POLL_INTERVAL_MS, timeoutMs });
  bar.end();
  const remaining = left.names.map((partition) => ({ partition, why: timeouts.reasonFor(partition, nodeId) }));
  if (options.json === true) {
    terminal.out(
      `${JSON.stringify({ nodeId, drained: remaining.length === 0, moved: total - remaining.length, remaining })}\n`,
    );
  } else if (remaining.length === 0) {
    terminal.out(`broker ${nodeId} is drained: ${countedDuties(before)} moved\n`);
  }
  if (remaining.length === 0) return;
  throw new CommandFailure(
    `broker ${nodeId} still leads ${countedDuties(left)}:\n` +
      remaining.map(({ partition, why }) => `  ${partition}: ${why}\n`).join("") +
      "the drain stays in effect, see --status and --cancel",
  );
}

/** Tracks how long each partition has been moving, and which moves have timed out. */
class MoveTimeouts {
  #since = new Map<string, number>();
  readonly givenUp = new Set<string>();

  constructor(private readonly limitMs: number) {}

  observe({ moving }: DrainState): void {
    const nowMs = systemClock.monotonicMs();
    this.#since = new Map(moving.map((name) => [name, this.#since.get(name) ?? nowMs]));
    this.givenUp.clear();
    for (const [name, sinceMs] of this.#since) if (nowMs - sinceMs >= this.limitMs) this.givenUp.add(name);
  }

  reasonFor(partition: string, nodeId: number): string {
    const sinceMs = this.#since.get(partition);
    if (sinceMs === undefined) return "its move has not started";
    const seconds = Math.round((systemClock.monotonicMs() - sinceMs) / 1000);
    return `broker ${nodeId} was asked to close it ${counted(seconds, "second")} ago and still has it open`;
  }
}

function countedDuties({ names, partitionCount }: DrainState): string {
  const coordinatorCount = names.length - partitionCount;
  return `${counted(partitionCount, "partition")} and ${counted(coordinatorCount, "coordinator")}`;
}
