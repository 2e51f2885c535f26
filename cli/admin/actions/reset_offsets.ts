/**
 * Implements `kaas groups reset-offsets`: computes and prints the new offsets, and commits them with `--execute`.
 * Groups with members are rejected, because the members would overwrite the offsets.
 */

import { planReset, type ResetTarget } from "../../../lib/admin/operations/changes/groups.ts";
import { carryOut } from "../../../lib/admin/operations/changes/plan.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { parseDurationMs } from "../../../lib/base/units.ts";
import { isoDurationMs } from "../../../lib/config/group_config.ts";
import type { CommandContext } from "../../command_context.ts";
import { withProgress } from "../../progress_bar.ts";
import { parseTime, printInstant } from "../../records/position.ts";
import { type ConnectedOptions, withCluster } from "../cluster_options.ts";
import { type PartitionOffset, readOffsetFile } from "../offset_files.ts";
import { printOutcome } from "../perform.ts";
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
  const file = options.fromFile === undefined ? null : await readOffsetFile(context, options.fromFile);
  const to = targetOf(options, context, file);
  const scopes = [options.topic && "--topic", options.allTopics && "--all-topics", file && "--from-file"].filter(
    Boolean,
  );
  if (scopes.length === 0) throw new UsageError(["no topics specified: use --topic or --all-topics"]);
  if (scopes.length > 1) throw new UsageError([`${scopes.join(" and ")} are mutually exclusive`]);
  await withCluster(context, options, async (client) => {
    const partitions = options.topic ? await topicsAndPartitions(client, options.topic, "--topic") : file;
    const plan = await planReset(client, { group: groupId, partitions, to });
    const { resets, effects = [] } = plan;
    const outcome = options.execute
      ? await withProgress(context.terminal, (progress) => carryOut(plan, client, progress))
      : { result: resets, lines: [...effects, "nothing was changed: add --execute to apply"] };
    if (!options.export) return printOutcome(context, options, outcome);
    const lines = (outcome.result as typeof resets).map((one) => `${one.topic},${one.partition},${one.newOffset}`);
    printOutcome(context, {}, { ...outcome, lines });
  });
}

function targetOf(options: ResetOptions, { terminal }: CommandContext, file: PartitionOffset[] | null): ResetTarget {
  const nowMs = Date.now();
  const given: [flag: string, target: () => ResetTarget][] = [];
  if (options.toEarliest) given.push(["--to-earliest", () => ({ kind: "earliest" })]);
  if (options.toLatest) given.push(["--to-latest", () => ({ kind: "latest" })]);
  if (options.toCurrent) given.push(["--to-current", () => ({ kind: "current" })]);
  const { toOffset, shiftBy, toDatetime, byDuration } = options;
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
  if (file) given.push(["--from-file", () => ({ kind: "offsets", offsets: file.map(({ offset }) => offset) })]);
  if (given.length === 1) return given[0][1]();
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
