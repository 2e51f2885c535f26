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
import { eraseCommand } from "./admin/erase.ts";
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
import { clientsCommand, healthCommand, perfCommand } from "./diagnosis/commands.ts";
import { importKafkaCommand } from "./import_kafka/command.ts";
import { profilesCommand } from "./profiles/command.ts";
import { consumeCommand, produceCommand } from "./records/commands.ts";
import { testBrokerCommand } from "./test_broker/command.ts";
import { checkVolumeCommand } from "./volume/check_volume.ts";
import { dumpSegmentCommand } from "./volume/dump_segment.ts";
import { freeSpaceCommand } from "./volume/free_space.ts";
import { inspectPartitionCommand } from "./volume/inspect_partition.ts";
import { repairCommand } from "./volume/repair.ts";

export type CreateCommand = (context: CommandContext, endWith: SetExitCode) => CommandUnknownOpts;

/** What `kaas --help` lists, with what people need daily first. Each summary fits a line of 80 columns. */
const OVERVIEW: Record<string, [create: CreateCommand, summary: string][]> = {
  "Daily use:": [
    [produceCommand, "Write records to a topic."],
    [consumeCommand, "Print, follow and filter records."],
    [topicsCommand, "Show and change topics, with their size and rate."],
    [groupsCommand, "Show groups with their lag, and reset their offsets."],
    [clientsCommand, "List the clients, the busiest first."],
    [healthCommand, "Check the cluster, and list its problems."],
  ],
  "Data and settings:": [
    [schemasCommand, "Manage the schemas of the registry."],
    [configsCommand, "Show and change settings."],
    [transactionsCommand, "List and abort transactions."],
    [deleteRecordsCommand, "Delete the records before an offset."],
    [eraseCommand, "Erase single records for good."],
  ],
  "Access:": [
    [usersCommand, "Manage users and their passwords."],
    [aclsCommand, "List, change and test ACLs."],
    [quotasCommand, "Show and change the quotas of clients."],
    [certificatesCommand, "Create and inspect certificates."],
    [profilesCommand, "Save a cluster's address and credentials under a name."],
  ],
  "The cluster:": [
    [clusterCommand, "Show the controller, and count brokers and partitions."],
    [brokersCommand, "List the brokers."],
    [partitionsCommand, "List the partitions with their leaders."],
    [drainCommand, "Move everything off a broker."],
    [forgetCommand, "Unregister a broker that is gone for good."],
    [rebalanceCommand, "Spread the partitions over the brokers."],
    [perfCommand, "Measure latency and throughput."],
    [controllerCommand, "Run a dedicated controller, which is optional."],
  ],
  "Backups and imports:": [
    [snapshotsCommand, "Create, list and schedule snapshots."],
    [backupCommand, "Create, list and verify backups."],
    [restoreCommand, "Restore a cluster from its backups."],
    [importKafkaCommand, "Copy topics and offsets from Kafka."],
    [importStrimziCommand, "Convert Strimzi's topics and users."],
  ],
  "A second site:": [
    [standbyCommand, "Keep copying a cluster's backups to a second volume."],
    [promoteCommand, "Make a standby the active cluster."],
    [divergedCommand, "List what only the old site has."],
  ],
  "The volume:": [
    [checkVolumeCommand, "Test whether a volume suits kaas."],
    [repairCommand, "Repair damaged files, or give up lost records."],
    [freeSpaceCommand, "Free a volume that is too full for brokers to start."],
    [inspectPartitionCommand, "Show a partition's segments and offsets."],
    [dumpSegmentCommand, "Print the batches of segment files."],
  ],
  "Other:": [
    [testBrokerCommand, "Run brokers that a test controls."],
    [completionCommand, "Print a script for completion in a shell."],
  ],
};
const NOT_ADMINISTRATION: readonly CreateCommand[] = [
  produceCommand,
  consumeCommand,
  controllerCommand,
  testBrokerCommand,
  completionCommand,
];

/** The administration commands go directly under `program`, and also under `admin` if the line `args` has that word. */
export function addCommands(
  program: CommandUnknownOpts,
  context: CommandContext,
  endWith: SetExitCode,
  args: readonly string[],
): void {
  const admin = new Command("admin").summary("An optional prefix of the administration commands.")
    .description("Inspect a volume and manage a running cluster.");
  for (const [heading, commands] of Object.entries(OVERVIEW)) {
    for (const [create, summary] of commands) {
      const isAdministration = args.includes("admin") && !NOT_ADMINISTRATION.includes(create);
      for (const parent of isAdministration ? [program, admin] : [program]) {
        parent.addCommand(create(context, endWith).summary(summary).helpGroup(heading));
      }
    }
  }
  program.addCommand(admin.helpGroup("Other:"));
}
