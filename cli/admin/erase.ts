/** `kaas erase`: removes single records for good. */

import { Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { integerFrom, withClusterOptions } from "./cluster_options.ts";

export function eraseCommand(context: CommandContext) {
  const command = new Command("erase")
    .description("Erase single records for good, and list the copies that remain. All others keep their offsets.")
    .argument("<TOPIC...>", "topics, or some of their partitions: orders:0,2")
    .option("--filter <EXPRESSION>", "erase the records that match, as in kaas consume")
    .addOption(
      new Option("--offset <N>", "erase the record at this offset of one partition (repeatable)").conflicts("filter")
        .argParser((text, previous: number[] | undefined) => [...previous ?? [], integerFrom(0)(text)]),
    )
    .option("--yes", "do not ask for confirmation");
  return withClusterOptions(command)
    .addHelpText(
      "after",
      `
Exits with 0 only if all records were searched, and no live file has the erased ones. It is safe to repeat.
  kaas erase orders payments --filter 'value.customer == "c42"'
  kaas erase orders:3 --offset 1207`,
    )
    .action(async (topics, options) => {
      const { erase } = await import("./actions/erase_action.ts");
      await erase(context, topics, options);
    });
}
