/** `kaas health`, `kaas clients` and `kaas perf`. */

import { Command, type CommandUnknownOpts, InvalidArgumentError } from "@commander-js/extra-typings";
import { parseBytes } from "../../lib/base/units.ts";
import { integerFrom, secondsFrom, withClusterOptions } from "../admin/cluster_options.ts";
import type { CommandContext, SetExitCode } from "../command_context.ts";

export function healthCommand(context: CommandContext, endWith: SetExitCode) {
  return withClusterOptions(
    new Command("health").description("Check the health of the cluster, and list its problems."),
  )
    .option(
      "--bundle <FILE>",
      "also write a support bundle: JSON with settings, metrics and warnings, but no secrets or records",
    )
    .addHelpText(
      "after",
      `
Exit codes: 0 healthy; 1 degraded: clients are served, but something needs attention;
3 unavailable: some or all clients are not served.`,
    )
    .action(async (options) => endWith(await (await import("./health.ts")).checkHealth(context, options)));
}

export function clientsCommand(context: CommandContext): CommandUnknownOpts {
  return withClusterOptions(new Command("clients").description("List the clients, the busiest first."))
    .option("--topic <TOPIC>", "only the clients of this topic, and only its records")
    .addHelpText("after", "\nRates cover the last few seconds. A client stays listed for a minute after it has gone.")
    .action(async (options) => await (await import("./clients.ts")).showClients(context, options));
}

export function perfCommand(context: CommandContext) {
  return withClusterOptions(new Command("perf").description("Measure latency and throughput, with a temporary topic."))
    .option("--duration <DURATION>", "duration of each write test, in seconds or with a unit", secondsFrom(0.001), 5)
    .option("--record-size <SIZE>", "size of each record", size, 1024)
    .option("--max-size <SIZE>", "approximate limit of the data to write", size, 2 ** 30)
    .option("--partitions <N>", "partitions of the topic", integerFrom(1), 6)
    .option("--rate <N>", "write only keyed records, this many a second, over all partitions", integerFrom(1))
    .addHelpText(
      "after",
      "\nWithout --rate, this puts the cluster under full load. Records are random, and written with acks=all.",
    )
    .action(async (options) => await (await import("./perf.ts")).perf(context, options));
}

function size(text: string): number {
  const bytes = parseBytes(text);
  if (bytes >= 1) return bytes;
  throw new InvalidArgumentError("Expected a size, such as 100, 4KiB or 1GB.");
}
