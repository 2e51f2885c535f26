/** `kaas profiles`: saves the addresses and credentials of clusters under names. */

import { resolve } from "node:path";
import { Command } from "@commander-js/extra-typings";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { table } from "../../lib/base/text_table.ts";
import { isProviderSetting } from "../../lib/config/config_providers.ts";
import { isDescriptor } from "../../lib/volume/disk/input_file.ts";
import { connectionOf, printResult, withConnectionOptions } from "../admin/cluster_options.ts";
import { clientFileOf } from "../admin/login.ts";
import type { CommandContext } from "../command_context.ts";
import { Profiles } from "./store.ts";

export function profilesCommand(context: CommandContext) {
  const profiles = new Profiles(context.environment);
  const done = (change: Promise<void>, text: string) =>
    change.then(() => context.terminal.out(`${text}\n`), (error) => {
      throw error instanceof UsageError ? error : new CommandFailure(error.message);
    });
  return new Command("profiles")
    .description("Save the address and credentials of a cluster under a name.")
    .addCommand(
      withConnectionOptions(
        new Command("create").description("Save a profile, with its password, in a file that only you can read."),
      )
        .argument("<NAME>", "name of the profile")
        .option("--use", "use it from now on")
        .action(async (name, options) => {
          const { propertiesText } = await import("../../lib/admin/operations/security.ts");
          const given = Object.entries((await connectionOf(context, options)).settings);
          const piped = given.find(([key, value]) =>
            /\.(location|url)$/.test(key) && isDescriptor(value?.replace("file://", "") ?? "")
          );
          if (piped) throw new UsageError([`a profile keeps the path of ${piped[0]}, so that cannot be a pipe`]);
          // Drop the config providers: placeholders are already resolved, and a password might look like a placeholder.
          const settings = given.filter(([key]) => !isProviderSetting(key))
            .map(([key, value]) => [key, value && key.endsWith(".location") ? resolve(value) : value]);
          await done(profiles.create(name, propertiesText(Object.fromEntries(settings))), `profile ${name} created`);
          if (options.use) await done(profiles.use(name), `using profile ${name}`);
        }),
    )
    .addCommand(
      new Command("use").description("Use a profile whenever a command names no cluster.")
        .argument("[PROFILE]", "name of the profile (default: none)")
        .action((name = "") => done(profiles.use(name), name ? `using profile ${name}` : "using no profile")),
    )
    .addCommand(
      new Command("list").description("List the profiles.").option("--json", "print JSON instead of a table")
        .action(async (options) => {
          const current = await profiles.current();
          const rows = await Array.fromAsync(await profiles.names(), async (name) => {
            const settings = await clientFileOf(context, { commandConfig: await profiles.fileOf(name) }).catch((
              error,
            ) => context.terminal.err(`warning: ${error.message}\n`));
            return { name, inUse: name === current, bootstrap: (settings || {})["bootstrap.servers"] ?? null };
          });
          printResult(
            context,
            options,
            rows,
            () =>
              table(
                ["PROFILE", "IN USE", "BOOTSTRAP"],
                rows.map((one) => [one.name, one.inUse ? "yes" : "", one.bootstrap]),
              ),
          );
        }),
    )
    .addCommand(
      new Command("delete").description("Delete a profile.").argument("<PROFILE>", "name of the profile")
        .action((name) => done(profiles.delete(name), `profile ${name} deleted`)),
    );
}
