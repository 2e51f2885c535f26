/** `kaas free-space`: the way out of a data folder that is so full that no broker can start. */

import { Command } from "@commander-js/extra-typings";
import { systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { sizeText } from "../../lib/base/text_table.ts";
import type { CommandContext } from "../command_context.ts";
import { requireConsent } from "../consent.ts";
import { usedDataFolderOf } from "./data_folder.ts";

const SHOWN_TOPICS = 10;

/** Creates the command. */
export function freeSpaceCommand(context: CommandContext) {
  const { terminal } = context;
  return new Command("free-space")
    .description(
      "Free space in a data folder that is too full for brokers to start. Purges deleted topics, and all " +
        "snapshots except manual ones.",
    )
    .option("--data <DIR>", "data folder (default: ./data or ./kaas-data; environment: KAAS_DATA)")
    .option("--delete-topic <NAME>", "also delete this topic, with all its records")
    .option("--yes", "do not ask for confirmation")
    .action(async ({ deleteTopic, yes, ...options }) => {
      const data = await usedDataFolderOf(context, options);
      const { FullVolume } = await import("../../lib/admin/free_space.ts");
      const { readVolume } = await import("../../lib/admin/operations/volume.ts");
      const { withVolumeState } = await import("../admin/volume_state.ts");
      if ((await readVolume(data, { watch: true })).brokers.some(({ state }) => state === "up")) {
        throw new CommandFailure("a broker is running: free space with kaas topics delete, or a lower retention");
      }
      await withVolumeState(context, data, async (state) => {
        const volume = await FullVolume.open(state, systemRandom);
        const topics = await volume.topics();
        const doomed = topics.find(({ name }) => name === deleteTopic);
        if (deleteTopic !== undefined && doomed === undefined) {
          throw new CommandFailure(`there is no topic ${deleteTopic} in ${data}`);
        }
        const lines = await volume.spareLines();
        if (doomed !== undefined) lines.push(`topic ${doomed.name}, with ${sizeText(doomed.bytes)} of records`);
        if (lines.length > 0) requireConsent(context, { yes }, "Permanently delete all that is listed?", lines);
        await volume.freeSpare();
        if (doomed !== undefined) await volume.deleteTopic(doomed);
        for (const line of lines) terminal.out(`Removed ${line}.\n`);
        terminal.out(`${sizeText((await state.disk.space(data)).freeBytes)} are free in ${data}.\n`);
        for (const { id } of await volume.snapshots.list()) {
          terminal.out(`A snapshot may hold space until you remove its folder: ${volume.snapshots.folderOf(id)}\n`);
        }
        const largest = topics.filter((topic) => topic !== doomed).slice(0, SHOWN_TOPICS);
        if (largest.length > 0) {
          terminal.out("For more, repeat this command with --delete-topic. The largest topics:\n");
        }
        for (const { name, bytes } of largest) terminal.out(`${sizeText(bytes).padStart(12)}  ${name}\n`);
      });
    });
}
