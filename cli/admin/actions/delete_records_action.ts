/** Implements `kaas delete-records`. */

import { deleteRecordsBefore, type RecordsToDelete } from "../../../lib/admin/operations/partitions.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { table } from "../../../lib/base/text_table.ts";
import { LATEST } from "../../../lib/network/client/offsets.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";
import { warnOfRemainingCopies } from "./snapshots_actions.ts";

export interface DeleteRecordsOptions extends ConnectedOptions {
  readonly topic?: string | undefined;
  readonly beforeOffset?: string | undefined;
  readonly fromFile?: string | undefined;
  readonly yes?: true | undefined;
}

export async function deleteRecords(context: CommandContext, options: DeleteRecordsOptions): Promise<void> {
  const { topic, beforeOffset, fromFile } = options;
  const isByFile = fromFile !== undefined && topic === undefined && beforeOffset === undefined;
  if (!isByFile && (fromFile !== undefined || topic === undefined || beforeOffset === undefined)) {
    throw new UsageError(["expected --topic TOPIC and --before-offset N, or --from-file JSON"]);
  }
  const fileCuts = isByFile ? await readCuts(fromFile, context) : [];
  const offset = isByFile ? LATEST : parseOffset(beforeOffset!);
  await withCluster(context, options, async (client) => {
    const cuts = isByFile
      ? fileCuts
      : (await topicsAndPartitions(client, [topic!], "--topic")).map((key) => ({ ...key, offset }));
    const doomed = cuts.map(({ topic, partition, offset }) =>
      `${topic}/${partition}: ${offset === LATEST ? "all records" : `the records before offset ${offset}`}`
    );
    requireConsent(context, options, `Permanently delete records of ${counted(cuts.length, "partition")}?`, doomed);
    const { done, failure } = await deleteRecordsBefore(client, cuts);
    printResult(context, options, done, (done) =>
      done.length === 0 ? "" : table(
        ["TOPIC", "#PARTITION", "#LOG START"],
        done.map((one) => [one.topic, one.partition, one.logStartOffset]),
      ));
    if (done.length > 0) await warnOfRemainingCopies(context, client, done.map(({ topic }) => topic));
    if (failure) throw failure;
  });
}

function parseOffset(text: string): number {
  if (text === "end") return LATEST;
  const offset = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(offset)) return offset;
  throw new UsageError([`--before-offset: ${JSON.stringify(text)} is not accepted, expected an offset or end`]);
}

async function readCuts(path: string, context: CommandContext): Promise<RecordsToDelete[]> {
  const wrong = (what: string) => new UsageError([`--from-file: ${path}: ${what}`]);
  let json: unknown;
  try {
    json = JSON.parse(await context.readTextFile(path));
  } catch (error) {
    throw wrong(error instanceof Error ? error.message : String(error));
  }
  const partitions = (json as { partitions?: unknown } | null)?.partitions;
  const form = `expected {"partitions": [{"topic": "orders", "partition": 0, "offset": 1000}], "version": 1}`;
  if (!Array.isArray(partitions) || partitions.length === 0) throw wrong(form);
  return partitions.map(({ topic, partition, offset }: Record<string, unknown>) => {
    const isRight = typeof topic === "string" && Number.isSafeInteger(partition) && Number.isSafeInteger(offset) &&
      (partition as number) >= 0 && (offset as number) >= LATEST;
    if (!isRight) throw wrong(form);
    return { topic: topic as string, partition: partition as number, offset: offset as number };
  });
}
