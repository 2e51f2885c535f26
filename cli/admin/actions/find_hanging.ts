/** Implements `kaas transactions find-hanging`. */

import { findHangingTransactions } from "../../../lib/admin/operations/hanging_transactions.ts";
import { partitionsOf } from "../../../lib/admin/operations/partitions.ts";
import { CommandFailure } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { table } from "../../../lib/base/text_table.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

/** Longest transaction that brokers allow by default (transaction.max.timeout.ms). */
const DEFAULT_AGE_S = 900;

export async function findHanging(
  context: CommandContext,
  options: ConnectedOptions & { readonly topic?: string[] | undefined; readonly olderThan?: number | undefined },
): Promise<void> {
  await withCluster(context, options, async (client) => {
    const keys = options.topic === undefined
      ? partitionsOf((await client.metadata(null)).topics)
      : await topicsAndPartitions(client, options.topic, "--topic");
    const found = await findHangingTransactions(client, keys, (options.olderThan ?? DEFAULT_AGE_S) * 1000);
    printResult(context, options, found, (found) =>
      found.length === 0 ? "no hanging transactions\n" : table(
        ["TOPIC", "#PARTITION", "#START OFFSET", "#PRODUCER", "#EPOCH", "LAST RECORD"],
        found.map((one) => [
          ...[one.topic, one.partition, one.startOffset, one.producerId, one.producerEpoch],
          one.lastRecordAt,
        ]),
      ));
    if (found.length > 0) {
      throw new CommandFailure(
        `${counted(found.length, "transaction")} hang${found.length === 1 ? "s" : ""}: ` +
          "'kaas transactions abort --topic TOPIC:P --start-offset N' aborts one",
      );
    }
  });
}
