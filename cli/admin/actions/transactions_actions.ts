/** Implements `kaas transactions list|describe|abort`. */

import { planAbort, planHangingAbort } from "../../../lib/admin/operations/changes/transactions.ts";
import {
  type DescribedTransaction,
  describeTransaction,
  listTransactions,
} from "../../../lib/admin/operations/transactions.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { printable, table } from "../../../lib/base/text_table.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { outcomeOf, perform, printOutcome } from "../perform.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

export async function list(
  context: CommandContext,
  options: ConnectedOptions & {
    readonly state?: string[] | undefined;
    readonly producerId?: string[] | undefined;
    readonly longerThan?: number | undefined;
    readonly idPattern?: string | undefined;
  },
): Promise<void> {
  const producerIds = options.producerId?.map((text) => {
    if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
    throw new UsageError([`--producer-id: ${JSON.stringify(text)} is not accepted, expected a number`]);
  });
  await withCluster(context, options, async (client) => {
    const listed = await listTransactions(client, {
      states: options.state,
      producerIds,
      longerThanMs: options.longerThan === undefined ? undefined : options.longerThan * 1000,
      idPattern: options.idPattern,
    });
    printResult(context, options, listed, (listed) =>
      table(
        ["TRANSACTIONAL ID", "STATE", "#PRODUCER", "#COORDINATOR"],
        listed.map((one) => [one.transactionalId, one.state, one.producerId, one.coordinator]),
      ));
  });
}

export async function describe(context: CommandContext, ids: string[], options: ConnectedOptions): Promise<void> {
  await withCluster(context, options, async (client) => {
    const described: DescribedTransaction[] = [];
    for (const id of ids) described.push(await describeTransaction(client, id));
    printResult(context, options, described, (all) => all.map(describedText).join("\n"));
  });
}

function describedText(one: DescribedTransaction): string {
  const since = one.startedAtMs === null ? "" : ` since ${new Date(one.startedAtMs).toISOString()}`;
  const head =
    `${
      printable(one.transactionalId)
    }: ${one.state}${since}, producer ${one.producerId} in epoch ${one.producerEpoch}, ` +
    `timeout ${one.timeoutMs / 1000} s\n`;
  if (one.partitions.length === 0) return head;
  return `${head}\n${table(["TOPIC", "#PARTITION"], one.partitions.map(({ topic, partition }) => [topic, partition]))}`;
}

export async function abort(
  context: CommandContext,
  id: string | undefined,
  options: ConnectedOptions & {
    readonly topic?: string | undefined;
    readonly startOffset?: number | undefined;
    readonly yes?: true | undefined;
  },
): Promise<void> {
  const { topic, startOffset } = options;
  if (id !== undefined && (topic !== undefined || startOffset !== undefined)) {
    throw new UsageError(["expected a transactional id, or --topic and --start-offset, not both"]);
  }
  if (id === undefined && (topic === undefined || startOffset === undefined)) {
    throw new UsageError(["expected a transactional id, or --topic TOPIC:P and --start-offset N"]);
  }
  if (id !== undefined) return await perform(context, options, planAbort, { transactionalId: id });
  await withCluster(context, options, async (client) => {
    const keys = await topicsAndPartitions(client, [topic!], "--topic");
    if (keys.length !== 1) throw new UsageError([`--topic: ${topic} is more than one partition, expected TOPIC:P`]);
    const params = { ...keys[0], startOffset: startOffset! };
    printOutcome(
      context,
      options,
      await outcomeOf(context, options, client, (one) => planHangingAbort(client, one), params),
    );
  });
}
