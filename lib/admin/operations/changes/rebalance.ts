/** Sets the balance policy, and waits until the partitions have moved. */

import { systemClock, until } from "../../../base/clock.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { tableLines } from "../../../base/text_table.ts";
import type { BalanceParams, BalancePlan, Placement } from "../../../cluster/controller/placement.ts";
import { nodeIdOf } from "../../../cluster/membership/broker_record.ts";
import { CLUSTER_FOLDER } from "../../../volume/layout.ts";
import { valueFact } from "./basis.ts";
import type { Plan } from "./plan.ts";

const POLL_INTERVAL_MS = 250;

export interface Rebalance extends BalanceParams {
  readonly timeoutMs?: number | undefined;
}

/** The moves are not among the effects, since they follow the load. A dry run predicts them. */
export function planRebalance(placement: Placement, params: Rebalance): Plan {
  const { release, dryRun = false, timeoutMs = 60_000 } = params;
  const measure = params.by === "load" ? "throughput" : "number of partitions";
  return {
    subject: "the cluster",
    loss: null,
    effects: [
      ...params.by ? [`From now on, the cluster balances by ${measure}, also when brokers join or leave.`] : [],
      ...release ? ["All leaders that were chosen by hand are forgotten."] : [],
    ],
    basis: async () => [valueFact("the balance policy", (await placement.rebalance({ dryRun: true })).by)],
    async run(progress) {
      const plan = await placement.rebalance({ by: params.by, release, dryRun });
      let reason = "";
      const isDone = dryRun || await until(systemClock, async () => {
        const { isObeyed, isFinished, moves: { length } } = await placement.rebalance({ dryRun: true });
        reason = isObeyed ? `${counted(length, "partition")} still moving` : "no controller has applied the policy yet";
        progress(reason);
        return isFinished || (isObeyed && length === 0);
      }, { intervalMs: POLL_INTERVAL_MS, timeoutMs });
      if (!isDone) {
        throw new CommandFailure(
          `${reason}; the policy stays in effect and rebalancing continues. See kaas partitions`,
        );
      }
      const { by, moves, shares } = plan;
      const lines = dryRun || moves.length > 0 ? planLines(plan) : [`balanced by ${by}`];
      return { result: { dryRun, by, moves, shares }, lines };
    },
  };
}

function planLines({ by, moves, shares }: BalancePlan): string[] {
  const kib = (bytes: number) => (bytes / 1024).toFixed(1);
  const led = moves.filter(({ partition }) => !partition.startsWith(`${CLUSTER_FOLDER}/`));
  const rows = led.map((move) => [move.partition, nodeIdOf(move.from), nodeIdOf(move.to), kib(move.bytesPerSecond)]);
  const shards = moves.length === led.length ? "" : `, and ${counted(moves.length - led.length, "coordinator")}`;
  return [
    `by ${by}: ${moves.length === 0 ? "nothing has to move" : counted(led.length, "move") + shards}`,
    ...led.length === 0 ? [] : [...tableLines(["PARTITION", "FROM", "TO", "#KIB/S"], rows), ""],
    ...tableLines(
      ["BROKER", "#PARTITIONS", "#AFTER", "#KIB/S", "#AFTER"],
      shares.map((
        { broker, partitions, bytesPerSecond },
      ) => [nodeIdOf(broker), ...partitions, ...bytesPerSecond.map(kib)]),
    ),
  ];
}
