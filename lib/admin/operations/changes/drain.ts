/** Drains a broker, and forgets one that is gone. */

import { systemClock, until } from "../../../base/clock.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import type { DrainState, Placement } from "../../../cluster/controller/placement.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { forgetBroker, servedPlacement } from "../served_cluster.ts";
import { type Fact, valueFact } from "./basis.ts";
import { type Plan, shortList } from "./plan.ts";

const POLL_INTERVAL_MS = 50;

interface OfBroker {
  readonly nodeId: number;
}

export interface Drain extends OfBroker {
  readonly timeoutMs?: number | undefined;
  readonly partitionTimeoutMs?: number | undefined;
  readonly retries?: number | undefined;
  onMoved?(event: { nodeId: number; moved: number; left: number; moving: readonly string[] }): void;
}

/** Waits until the broker leads nothing. */
export function planDrain(placement: Placement, params: Drain): Plan {
  const { nodeId, timeoutMs = 60_000, partitionTimeoutMs = 10_000, retries = 2 } = params;
  return {
    subject: `broker ${nodeId}`,
    loss: null,
    effects: [
      "The broker's partitions move to the others, and no data is copied.",
      "It stays drained, also after a restart, until you cancel the drain or forget the broker.",
    ],
    basis: async () => [drainFact(nodeId, await placement.drain({ nodeId, action: "try" }))],
    async run(progress) {
      const before = await placement.drain({ nodeId, action: "start", partitionTimeoutMs });
      const total = before.names.length;
      const timeouts = new MoveTimeouts(partitionTimeoutMs * (1 + retries));
      let left = { ...before, wasOrdered: true };
      timeouts.observe(left);
      await until(systemClock, async () => {
        const now = await placement.drain({ nodeId, action: "status" });
        timeouts.observe(now);
        const { names: { length }, moving } = now;
        progress(
          `${total - length} of ${total} moved${moving.length === 0 ? "" : `, now ${moving[0]}`}`,
          1 - length / total,
        );
        if (length !== left.names.length) params.onMoved?.({ nodeId, moved: total - length, left: length, moving });
        left = now;
        return !now.wasOrdered || length <= timeouts.givenUp.size;
      }, { intervalMs: POLL_INTERVAL_MS, timeoutMs });
      const remaining = left.names.map((partition) => ({ partition, why: timeouts.reasonFor(partition, nodeId) }));
      const result = {
        nodeId,
        drained: left.wasOrdered && remaining.length === 0,
        moved: total - remaining.length,
        remaining,
      };
      if (result.drained) return { result, lines: [`broker ${nodeId} is drained: ${countedDuties(before)} moved`] };
      const reasons = shortList(remaining.map(({ partition, why }) => `${partition}: ${why}`));
      const failure = left.wasOrdered
        ? `broker ${nodeId} still leads ${countedDuties(left)}:\n${reasons.map((one) => `  ${one}\n`).join("")}` +
          "the drain stays in effect, see --status and --cancel"
        : `the drain was cancelled while it ran, and broker ${nodeId} leads ${countedDuties(left)}`;
      return { result, lines: [], failures: [failure] };
    },
  };
}

export function planDrainCancellation(placement: Placement, { nodeId }: OfBroker): Plan {
  return {
    subject: `broker ${nodeId}`,
    loss: null,
    effects: ["The broker will be assigned partitions again."],
    basis: async () => [drainFact(nodeId, await placement.drain({ nodeId, action: "status" }))],
    async run() {
      const { wasOrdered } = await placement.drain({ nodeId, action: "cancel" });
      const line = `broker ${nodeId} ${wasOrdered ? "is no longer" : "was not"} being drained`;
      return { result: { nodeId, draining: false, wasOrdered }, lines: [line] };
    },
  };
}

export async function planForgetting(client: ClusterClient, { nodeId }: OfBroker): Promise<Plan> {
  // A refusal is left to the request itself, which Apache Kafka has too.
  const drain = await servedPlacement(client).drain({ nodeId, action: "status" }).catch(() => null);
  const warnings = drain?.wasOrdered ? ["Its drain ends: if it joins again, it is assigned partitions."] : [];
  return {
    subject: `broker ${nodeId}`,
    loss: null,
    effects: ["The broker is unregistered. No data is lost, and it can join again.", ...warnings],
    async basis() {
      if ((await client.nodeIds()).includes(nodeId)) {
        throw new CommandFailure(`broker ${nodeId} is running; stop it first`);
      }
      return [drainFact(nodeId, drain)];
    },
    async run() {
      await forgetBroker(client, nodeId);
      return { result: { nodeId }, lines: [`broker ${nodeId} is forgotten`], warnings };
    },
  };
}

function drainFact(nodeId: number, state: DrainState | null): Fact {
  return valueFact(`the drain of broker ${nodeId}`, state?.wasOrdered ? "ordered" : "not ordered");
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

export function countedDuties({ names, partitionCount }: DrainState): string {
  const coordinatorCount = names.length - partitionCount;
  return `${counted(partitionCount, "partition")} and ${counted(coordinatorCount, "coordinator")}`;
}
