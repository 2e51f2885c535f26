/** Implements `kaas delete-records`. */

import { planRecordDeletion, type RecordDeletion } from "../../../lib/admin/operations/changes/records.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { LATEST } from "../../../lib/network/client/offsets.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, withCluster } from "../cluster_options.ts";
import { readCutFile } from "../offset_files.ts";
import { outcomeOf, printOutcome } from "../perform.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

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
  const fileCuts = isByFile ? await readCutFile(context, fromFile) : [];
  const offset = isByFile ? LATEST : parseOffset(beforeOffset!);
  await withCluster(context, options, async (client) => {
    const cuts = isByFile
      ? fileCuts
      : (await topicsAndPartitions(client, [topic!], "--topic")).map((key) => ({ ...key, offset }));
    printOutcome(
      context,
      options,
      await outcomeOf<RecordDeletion>(context, options, client, (one) => planRecordDeletion(client, one), { cuts }),
    );
  });
}

function parseOffset(text: string): number {
  if (text === "end") return LATEST;
  const offset = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(offset)) return offset;
  throw new UsageError([`--before-offset: ${JSON.stringify(text)} is not accepted, expected an offset or end`]);
}
