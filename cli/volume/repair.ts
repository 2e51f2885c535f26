/**
 * `kaas repair`: finds the damaged control files and lost records that brokers cannot restore by themselves, says what
 * a repair would lose, and repairs them with the operator's consent. Safe while brokers run.
 */

import { Command } from "@commander-js/extra-typings";
import { systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { DiskError } from "../../lib/volume/disk/disk.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../command_context.ts";
import { requireConsent } from "../consent.ts";
import { usedDataFolderOf } from "./data_folder.ts";

const NO_DAMAGE = `Nothing needs a repair, but lost records show here only once a broker has found them.
To read a partition's files now, run kaas inspect-partition --verify.
`;

/** Creates the command. */
export function repairCommand({ terminal, environment, giveUp, confirm }: CommandContext) {
  return new Command("repair")
    .description("Repair damaged control files, and give up lost records, if brokers cannot restore them.")
    .option("--data <DIR>", "data folder (default: ./data or ./kaas-data; environment: KAAS_DATA)")
    .option("--cluster-id <ID>", "the cluster id to restore, if the volume has lost it")
    .option("--yes", "do not ask for confirmation")
    .addHelpText("after", "\nExits with 1 if damage remains.")
    .action(async ({ clusterId, yes, ...options }) => {
      const data = await usedDataFolderOf({ environment }, options);
      const { findDamage } = await import("../../lib/admin/repair.ts");
      await giveUp("env", "net");
      try {
        const damages = await findDamage({ disk: realDisk, random: systemRandom, dataFolder: data, clusterId });
        if (damages.length === 0) return terminal.out(NO_DAMAGE);
        for (const { files, effect } of damages) terminal.out(`Damaged: ${files.join(", ")}\n  ${effect}\n`);
        const repairs = damages.flatMap(({ repair }) => repair ?? []);
        if (repairs.length > 0) requireConsent({ terminal, confirm }, { yes }, "Repair?");
        for (const repair of repairs) await repair();
        if (repairs.length < damages.length) {
          throw new CommandFailure("some damage remains; follow the instructions above");
        }
        terminal.out("Repaired. Running brokers continue by themselves within seconds.\n");
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        throw new CommandFailure(errorText(error));
      }
    });
}
