/** Implements `kaas admin delete-records`. */

import { existingPartitions } from "../../../lib/admin/operations/partitions.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { ErrorCode, isRetriable } from "../../../lib/base/errors.ts";
import type { TopicPartition } from "../../../lib/base/topic_partition.ts";
import { keysOf } from "../../../lib/network/client/leaders.ts";
import { findOffsets, LATEST } from "../../../lib/network/client/offsets.ts";
import { Refused } from "../../../lib/network/client/refused.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../../lib/protocol/messages/delete_records.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, say, table, withCluster } from "../connected.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";
import { nameSnapshotsWith } from "./snapshots_actions.ts";

type Cut = TopicPartition & { offset: number };

export interface DeleteRecordsOptions extends ConnectedOptions {
  readonly topic?: string | undefined;
  readonly beforeOffset?: string | undefined;
  readonly fromFile?: string | undefined;
  readonly yes?: true | undefined;
}

/** The offset that stands for the end of the log. */
const END = -1;

export async function deleteRecords(context: CommandContext, options: DeleteRecordsOptions): Promise<void> {
  const { topic, beforeOffset, fromFile } = options;
  const isByFile = fromFile !== undefined && topic === undefined && beforeOffset === undefined;
  if (!isByFile && (fromFile !== undefined || topic === undefined || beforeOffset === undefined)) {
    throw new UsageError(["expected --topic TOPIC and --before-offset N, or --from-file JSON"]);
  }
  const fileCuts = isByFile ? await readCuts(fromFile, context) : [];
  const offset = isByFile ? END : parseOffset(beforeOffset!);
  await withCluster(context, options, async (client) => {
    const cuts = isByFile
      ? fileCuts
      : (await topicsAndPartitions(client, [topic!], "--topic")).map((key) => ({ ...key, offset }));
    if (
      options.yes !== true && !context.confirm(`Permanently delete records of ${counted(cuts.length, "partition")}?`)
    ) {
      throw new CommandFailure("nothing was deleted: confirm at the prompt or use --yes");
    }
    const starts = new Map<Cut, number>();
    const codes = new Map<Cut, number>(cuts.map((cut) => [cut, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]));
    const existing = await existingPartitions(client, cuts);
    // A retry with END would also delete what has been produced since the first attempt.
    const toEnd = existing.filter(({ offset }) => offset === END);
    const endFailure = await findOffsets(client.leaders(), toEnd, LATEST, (cut, offset) => cut.offset = offset)
      .catch((error: Error) => error);
    const failure = await client.leaders().ask(existing.filter(({ offset }) => offset !== END), async (nodeId, led) => {
      const { topics } = await client.node(nodeId, deleteRecordsRequest, deleteRecordsResponse, {
        topics: led.map(({ name, keys }) => ({
          name,
          partitions: Array.from(keys, ([partitionIndex, { offset }]) => ({ partitionIndex, offset })),
        })),
        timeoutMs: client.timeoutMs,
      });
      return topics.flatMap(({ name, partitions }) =>
        partitions.flatMap(({ partitionIndex, errorCode, lowWatermark }) => {
          const key = keysOf(led, name).get(partitionIndex)!;
          codes.set(key, errorCode);
          if (errorCode === ErrorCode.NONE) starts.set(key, lowWatermark);
          // One refusal does not stop the other partitions.
          return isRetriable(errorCode) ? { key, errorCode } : [];
        })
      );
    }).catch((error: Error) => error);
    const done = cuts.filter((cut) => starts.has(cut))
      .map((cut) => ({ topic: cut.topic, partition: cut.partition, logStartOffset: starts.get(cut)! }));
    say(context, options, done, (done) =>
      done.length === 0 ? "" : table(
        ["TOPIC", "#PARTITION", "#LOG START"],
        done.map((one) => [one.topic, one.partition, one.logStartOffset]),
      ));
    if (endFailure || failure) throw endFailure || failure;
    await nameSnapshotsWith(context, client, done.map(({ topic }) => topic));
    const failed = [...codes].filter(([, code]) => code !== ErrorCode.NONE)
      .map(([{ topic, partition }, code]) => new Refused(`${topic}/${partition}`, code).message);
    if (failed.length > 0) throw new CommandFailure(failed.join("; "));
  });
}

function parseOffset(text: string): number {
  if (text === "end") return END;
  const offset = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(offset)) return offset;
  throw new UsageError([`--before-offset: ${JSON.stringify(text)} is not accepted, expected an offset or end`]);
}

async function readCuts(path: string, context: CommandContext): Promise<Cut[]> {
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
      (partition as number) >= 0 && (offset as number) >= END;
    if (!isRight) throw wrong(form);
    return { topic: topic as string, partition: partition as number, offset: offset as number };
  });
}
