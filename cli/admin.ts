/**
 * `kaas admin`: the administration commands. Some read the volume directly and need no broker; the others connect to a
 * running one. Most import their implementation only when they run.
 */

import { Command } from "@commander-js/extra-typings";
import { aclsCommand } from "./admin/acls.ts";
import { certificatesCommand } from "./admin/certificates.ts";
import { brokersCommand, clusterCommand, drainCommand, partitionsCommand, rebalanceCommand } from "./admin/cluster.ts";
import { configsCommand } from "./admin/configs.ts";
import { deleteRecordsCommand } from "./admin/delete_records.ts";
import { groupsCommand } from "./admin/groups.ts";
import { importStrimziCommand } from "./admin/import_strimzi.ts";
import { topicsCommand } from "./admin/topics.ts";
import { transactionsCommand } from "./admin/transactions.ts";
import { usersCommand } from "./admin/users.ts";
import type { CommandContext, EndWith } from "./command_context.ts";
import { checkVolumeCommand } from "./volume/check_volume.ts";
import { dumpSegmentCommand } from "./volume/dump_segment.ts";
import { importKafkaCommand } from "./volume/import_kafka.ts";
import { inspectPartitionCommand } from "./volume/inspect_partition.ts";
import { repairCommand } from "./volume/repair.ts";
import { freeSpaceCommand } from "./volume/free_space.ts";
import { snapshotsCommand } from "./admin/snapshots.ts";
import { backupCommand, restoreCommand } from "./admin/backup.ts";

export function adminCommand(context: CommandContext, endWith: EndWith) {
  return new Command("admin")
    .description("Inspect a volume and manage a running cluster.")
    .addCommand(topicsCommand(context))
    .addCommand(groupsCommand(context))
    .addCommand(transactionsCommand(context))
    .addCommand(configsCommand(context))
    .addCommand(aclsCommand(context, endWith))
    .addCommand(deleteRecordsCommand(context))
    .addCommand(snapshotsCommand(context))
    .addCommand(backupCommand(context))
    .addCommand(restoreCommand(context))
    .addCommand(clusterCommand(context))
    .addCommand(brokersCommand(context))
    .addCommand(partitionsCommand(context))
    .addCommand(drainCommand(context))
    .addCommand(rebalanceCommand(context))
    .addCommand(usersCommand(context))
    .addCommand(certificatesCommand(context))
    .addCommand(importKafkaCommand(context))
    .addCommand(importStrimziCommand(context))
    .addCommand(checkVolumeCommand(context, endWith))
    .addCommand(repairCommand(context))
    .addCommand(freeSpaceCommand(context))
    .addCommand(inspectPartitionCommand(context, endWith))
    .addCommand(dumpSegmentCommand(context, endWith));
}
