/** What both kinds of import print at their end. */

import { ImportError, type ImportReport } from "../../lib/admin/import_kafka/outcome.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { KafkaError } from "../../lib/base/errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { sizeText, table } from "../../lib/base/text_table.ts";
import { DiskError } from "../../lib/volume/disk/disk.ts";
import { DamagedFileError } from "../../lib/volume/disk/json_file.ts";
import { printResult } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";

/** Prints a report, with `lastLines` at its end. @throws {CommandFailure} if anything is missing */
export function printReport(
  context: CommandContext,
  options: { readonly json?: true },
  report: ImportReport,
  lastLines: readonly string[],
): void {
  printResult(context, options, report, ({ topics, groups, missing, notes }) =>
    [
      table(["TOPIC", "#PARTITIONS", "#SIZE"], topics.map((one) => [one.topic, one.partitions, sizeText(one.bytes)])),
      `Imported ${counted(topics.length, "topic")} and the offsets of ${counted(groups, "group")}.`,
      ...notes,
      ...missing,
      ...lastLines,
      "",
    ].join("\n"));
  if (report.missing.length > 0) throw new CommandFailure("the import is not complete");
}

/** Returns the message of a failure that an import expects. Rethrows any other error. */
export function failureText(error: unknown): string {
  const expected = [ImportError, DiskError, DamagedFileError, KafkaError, CommandFailure];
  if (!expected.some((kind) => error instanceof kind)) throw error;
  const text = errorText(error, { forPeople: true });
  return error instanceof DiskError && error.kind === "no-space" ? `the volume is full (${text})` : text;
}
