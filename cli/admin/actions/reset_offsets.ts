/**
 * Implements `kaas groups reset-offsets`: computes and prints the new offsets, and commits them with `--execute`.
 * Groups with members are rejected, because the members would overwrite the offsets.
 */

import {
  commitResets,
  committedOf,
  type OffsetResetTarget,
  planResets,
  requireEmptyGroup,
} from "../../../lib/admin/operations/reset_offsets.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import type { Int64 } from "../../../lib/base/int64.ts";
import { table } from "../../../lib/base/text_table.ts";
import type { TopicPartition } from "../../../lib/base/topic_partition.ts";
import { parseDurationMs } from "../../../lib/base/units.ts";
import { isoDurationMs } from "../../../lib/config/group_config.ts";
import type { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { parsePartitionKey } from "../../../lib/partition_state.ts";
import type { CommandContext } from "../../command_context.ts";
import { parseTime, printInstant } from "../../records/position.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

export interface ResetOptions extends ConnectedOptions {
  readonly topic?: string[] | undefined;
  readonly allTopics?: true | undefined;
  readonly toEarliest?: true | undefined;
  readonly toLatest?: true | undefined;
  readonly toCurrent?: true | undefined;
  readonly toOffset?: number | undefined;
  readonly shiftBy?: number | undefined;
  readonly toDatetime?: string | undefined;
  readonly byDuration?: string | undefined;
  readonly fromFile?: string | undefined;
  readonly execute?: true | undefined;
  readonly export?: true | undefined;
}

export async function resetOffsets(context: CommandContext, groupId: string, options: ResetOptions): Promise<void> {
  const target = await targetOf(options, context);
  const scopes = [
    options.topic && "--topic",
    options.allTopics && "--all-topics",
    target.kind === "file" && "--from-file",
  ].filter(Boolean);
  if (scopes.length === 0) throw new UsageError(["no topics specified: use --topic or --all-topics"]);
  if (scopes.length > 1) throw new UsageError([`${scopes.join(" and ")} are mutually exclusive`]);
  await withCluster(context, options, async (client) => {
    await requireEmptyGroup(client, groupId);
    const committed = await committedOf(client, groupId);
    const keys = target.kind === "file" ? target.offsets : await chosen(client, options, committed);
    const resets = await planResets(client, keys, committed, target);
    if (options.execute === true) await commitResets(client, groupId, resets);
    if (options.export === true) {
      context.terminal.out(resets.map((one) => `${one.topic},${one.partition},${one.newOffset}\n`).join(""));
      return;
    }
    printResult(context, options, resets, (resets) =>
      table(
        ["TOPIC", "#PARTITION", "#OFFSET", "#NEW OFFSET"],
        resets.map((one) => [one.topic, one.partition, one.currentOffset, one.newOffset]),
      ) + (options.execute === true
        ? `\n${counted(resets.length, "offset")} reset\n`
        : "\nnothing was changed: add --execute to apply\n"));
  });
}

async function chosen(
  client: ClusterClient,
  options: ResetOptions,
  committed: ReadonlyMap<string, Int64>,
): Promise<TopicPartition[]> {
  if (options.allTopics !== true) return await topicsAndPartitions(client, options.topic ?? [], "--topic");
  const keys = [...committed.keys()].flatMap((key) => parsePartitionKey(key) ?? []);
  if (keys.length === 0) throw new CommandFailure("the group has no offsets; name topics with --topic");
  return keys;
}

async function targetOf(options: ResetOptions, context: CommandContext): Promise<OffsetResetTarget> {
  const { terminal } = context;
  const nowMs = Date.now();
  const given: [flag: string, target: () => OffsetResetTarget | Promise<OffsetResetTarget>][] = [];
  if (options.toEarliest) given.push(["--to-earliest", () => ({ kind: "earliest" })]);
  if (options.toLatest) given.push(["--to-latest", () => ({ kind: "latest" })]);
  if (options.toCurrent) given.push(["--to-current", () => ({ kind: "current" })]);
  const { toOffset, shiftBy, toDatetime, byDuration, fromFile } = options;
  if (toOffset !== undefined) given.push(["--to-offset", () => ({ kind: "offset", offset: toOffset })]);
  if (shiftBy !== undefined) given.push(["--shift-by", () => ({ kind: "shift", by: shiftBy })]);
  if (toDatetime !== undefined) {
    given.push([
      "--to-datetime",
      () => ({ kind: "time", ms: parseTime(terminal, "--to-datetime", toDatetime, nowMs) }),
    ]);
  }
  if (byDuration !== undefined) {
    const ms = Math.max(0, nowMs - parseDuration(byDuration));
    given.push(["--by-duration", () => ({ kind: "time", ms: printInstant(terminal, "--by-duration", ms) })]);
  }
  if (fromFile !== undefined) given.push(["--from-file", () => readOffsets(fromFile, context)]);
  if (given.length === 1) return await given[0][1]();
  const all =
    "--to-earliest, --to-latest, --to-current, --to-offset, --shift-by, --to-datetime, --by-duration, --from-file";
  throw new UsageError([
    given.length === 0
      ? `no target specified: use one of ${all}`
      : `${given.map(([flag]) => flag).join(" and ")} are mutually exclusive`,
  ]);
}

/** Parses a duration into ms, also in ISO 8601 with units up to days. @throws {UsageError} */
function parseDuration(text: string): number {
  if (parseDurationMs(text) >= 0) return parseDurationMs(text);
  const ms = isoDurationMs(text);
  if (ms === null) {
    throw new UsageError([`--by-duration: ${JSON.stringify(text)} is not accepted, expected PT1H30M or P1D`]);
  }
  return ms;
}

async function readOffsets(path: string, context: CommandContext): Promise<OffsetResetTarget> {
  let text: string;
  try {
    text = await context.readTextFile(path);
  } catch (error) {
    throw new UsageError([`--from-file: cannot read ${path}: ${error instanceof Error ? error.message : error}`]);
  }
  const offsets = text.split("\n").map((line) => line.trim()).flatMap((line, index) => {
    if (line === "" || line.startsWith("#")) return [];
    const match = /^"?([^",\s]+)"?,(\d+),(\d+)$/.exec(line);
    if (match === null) {
      throw new UsageError([`--from-file: ${path}:${index + 1}: expected TOPIC,PARTITION,OFFSET, such as orders,0,42`]);
    }
    return [{ topic: match[1], partition: Number(match[2]), offset: Number(match[3]) }];
  });
  if (offsets.length === 0) throw new UsageError([`--from-file: ${path} holds no offsets`]);
  return { kind: "file", offsets };
}
