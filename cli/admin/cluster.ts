/** `kaas cluster|brokers|partitions|drain|forget|rebalance`. These ask a broker, or work on the data folder. */

import { Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, integerFrom, secondsFrom, withClusterOptions, withConnectionOptions } from "./cluster_options.ts";

const DATA_HELP = "work on this data folder instead of asking a broker (environment: KAAS_DATA)";

/** Adds `--data`, the connection options and `--json` to a command. */
function onVolumeOrBroker<Args extends unknown[], Opts extends Record<string, unknown>>(command: Command<Args, Opts>) {
  return withClusterOptions(command.option("--data <DIR>", DATA_HELP));
}

/** The same, for a command that has its own `--timeout`. */
function waiting<Args extends unknown[], Opts extends Record<string, unknown>>(command: Command<Args, Opts>) {
  return withConnectionOptions(command)
    .option("--data <DIR>", DATA_HELP)
    .option("--json", "print JSON instead of tables");
}

export function clusterCommand(context: CommandContext) {
  return onVolumeOrBroker(new Command("cluster").description("Summarize controller, brokers and partitions."))
    .action(async (options) => {
      const { cluster } = await import("./actions/cluster_actions.ts");
      await cluster(context, options);
    });
}

export function brokersCommand(context: CommandContext) {
  return onVolumeOrBroker(new Command("brokers").description("Show the brokers, and their states."))
    .addHelpText(
      "after",
      "\nStates: up, draining, drained, stopped, down. With --data, this waits up to a session timeout.",
    )
    .action(async (options) => {
      const { brokers } = await import("./actions/cluster_actions.ts");
      await brokers(context, options);
    });
}

export function partitionsCommand(context: CommandContext) {
  return onVolumeOrBroker(
    new Command("partitions").description("Show the leader and leader epoch of each partition."),
  )
    .argument("[TOPIC...]", "topic names (default: all)")
    .option("--broker <ID>", "only partitions led by this broker", integerFrom(0, 2 ** 31 - 1))
    .option("--states", "show each partition's state, with time and reason")
    .option("--health <URL>", "health endpoint to read states from (repeatable)", collect)
    .action(async (topics, options) => {
      const { partitions } = await import("./actions/cluster_actions.ts");
      await partitions(context, topics, options);
    });
}

export function drainCommand(context: CommandContext) {
  return waiting(new Command("drain").description("Move all partitions and coordinators off a broker."))
    .argument("<ID>", "node id of the broker", integerFrom(0, 2 ** 31 - 1))
    .option(
      "--timeout <DURATION>",
      "how long to wait until the broker leads no partitions (default: 60s)",
      secondsFrom(0),
    )
    .option(
      "--partition-timeout <DURATION>",
      "how long to wait for a partition to close before moving the next (default: 10s)",
      secondsFrom(1),
    )
    .option(
      "--retries <N>",
      "how many more partition timeouts to wait before giving up on a partition (default: 2)",
      integerFrom(0, 2 ** 31 - 1),
    )
    .option("--cancel", "cancel the drain: the broker is assigned partitions again")
    .option("--status", "only show the progress")
    .addHelpText(
      "after",
      `
Partitions move one at a time (more in a large cluster), each once the broker has closed it. The others
stay available. The drain stays in effect until --cancel, even across restarts. If a partition does not move in time,
the command prints the reason and exits with 1; the drain continues.`,
    )
    .action(async (nodeId, options) => {
      const { drain } = await import("./actions/drain_action.ts");
      await drain(context, nodeId, options);
    });
}

export function forgetCommand(context: CommandContext) {
  return withClusterOptions(
    new Command("forget").description("Unregister a broker that has been removed permanently. No data is lost."),
  )
    .argument("<ID>", "node id of a broker that is stopped or down", integerFrom(0, 2 ** 31 - 1))
    .action(async (nodeId, options) => {
      const { forget } = await import("./actions/drain_action.ts");
      await forget(context, nodeId, options);
    });
}

export function rebalanceCommand(context: CommandContext) {
  return waiting(
    new Command("rebalance").description("Set the balance policy and wait for partitions to move."),
  )
    .addOption(
      new Option(
        "--by <WHAT>",
        "balance by partition count or by load from now on (default: unchanged; initially count)",
      )
        .choices(["count", "load"] as const),
    )
    .option("--release", "clear manually assigned leaders, and spread preferred leaders over all brokers")
    .option("--dry-run", "only show what would move")
    .option("--timeout <DURATION>", "how long to wait until it is done (default: 60s)", secondsFrom(0))
    .addHelpText(
      "after",
      `
Partition counts are also rebalanced when brokers join or leave. --by load balances bytes in and out per second
instead, measured over the last minute, plus a fixed 64 KiB/s per partition. Nothing moves between brokers whose loads
differ by less than 20%.`,
    )
    .action(async (options) => {
      const { rebalance } = await import("./actions/rebalance_action.ts");
      await rebalance(context, options);
    });
}
