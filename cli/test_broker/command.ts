/** `kaas test-broker`: brokers for a test, which that test controls through this process's stdin. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";

export function testBrokerCommand(context: CommandContext) {
  return new Command("test-broker")
    .description(
      "Run brokers for a test, on free ports and in a temporary folder. Takes calls as JSON lines on stdin, and ends " +
        "with its input or its parent.",
    )
    .option("--verbose", "write the brokers' log to stderr")
    .addHelpText("after", `\n  echo '{"id":1,"method":"start","params":{"topics":["orders"]}}' | kaas test-broker`)
    .action(async (options) => await (await import("./serve.ts")).serve(context, options));
}
