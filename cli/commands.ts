/** All commands but `broker`. Most import their implementation only when they run. */

import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { aclsCommand } from "./admin/acls.ts";
import { backupCommand, restoreCommand } from "./admin/backup.ts";
import { certificatesCommand } from "./admin/certificates.ts";
import {
  brokersCommand,
  clusterCommand,
  drainCommand,
  forgetCommand,
  partitionsCommand,
  rebalanceCommand,
} from "./admin/cluster.ts";
import { configsCommand } from "./admin/configs.ts";
import { deleteRecordsCommand } from "./admin/delete_records.ts";
import { groupsCommand } from "./admin/groups.ts";
import { importStrimziCommand } from "./admin/import_strimzi.ts";
import { quotasCommand } from "./admin/quotas.ts";
import { schemasCommand } from "./admin/schemas.ts";
import { snapshotsCommand } from "./admin/snapshots.ts";
import { divergedCommand, promoteCommand, standbyCommand } from "./admin/standby.ts";
import { topicsCommand } from "./admin/topics.ts";
import { transactionsCommand } from "./admin/transactions.ts";
import { usersCommand } from "./admin/users.ts";
import type { CommandContext, SetExitCode } from "./command_context.ts";
import { completionCommand } from "./completion/command.ts";
import { controllerCommand } from "./controller.ts";
import { healthCommand, perfCommand } from "./diagnosis/commands.ts";
import { importKafkaCommand } from "./import_kafka/command.ts";
import { profilesCommand } from "./profiles/command.ts";
import { consumeCommand, produceCommand } from "./records/commands.ts";
import { checkVolumeCommand } from "./volume/check_volume.ts";
import { dumpSegmentCommand } from "./volume/dump_segment.ts";
import { freeSpaceCommand } from "./volume/free_space.ts";
import { inspectPartitionCommand } from "./volume/inspect_partition.ts";
import { repairCommand } from "./volume/repair.ts";

/** The administration commands go directly under `program`, and also under `admin` if the line `args` has that word. */
export function addCommands(
  program: CommandUnknownOpts,
  context: CommandContext,
  endWith: SetExitCode,
  args: readonly string[],
): void {
  const admin = new Command("admin").summary("An optional prefix of the commands below.")
    .description("Inspect a volume and manage a running cluster.");
  for (const create of [controllerCommand, produceCommand, consumeCommand, completionCommand]) {
    program.addCommand(create(context));
  }
  program.addCommand(admin);
  const parents: CommandUnknownOpts[] = args.includes("admin") ? [program, admin] : [program];
  const groups = {
    "Topics and clients:": [
      topicsCommand,
      groupsCommand,
      schemasCommand,
      transactionsCommand,
      configsCommand,
      deleteRecordsCommand,
    ],
    "Access:": [usersCommand, aclsCommand, quotasCommand, certificatesCommand, profilesCommand],
    "The cluster:": [
      healthCommand,
      perfCommand,
      clusterCommand,
      brokersCommand,
      partitionsCommand,
      drainCommand,
      forgetCommand,
      rebalanceCommand,
    ],
    "Backups and imports:": [snapshotsCommand, backupCommand, restoreCommand, importKafkaCommand, importStrimziCommand],
    "A second site:": [standbyCommand, promoteCommand, divergedCommand],
    "The volume:": [
      checkVolumeCommand,
      repairCommand,
      freeSpaceCommand,
      inspectPartitionCommand,
      dumpSegmentCommand,
    ],
  };
  for (const [heading, commands] of Object.entries(groups)) {
    for (const parent of parents) {
      for (const create of commands) parent.addCommand(create(context, endWith).helpGroup(heading));
    }
  }
}
