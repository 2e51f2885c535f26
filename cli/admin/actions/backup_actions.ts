/** Implements `kaas admin backup` and `kaas admin restore`. */

import { resolve, sep } from "node:path";
import {
  restoreBackedUpTopic,
  runBackup,
  unreadableRecords,
  verifyServedBackup,
} from "../../../lib/admin/operations/backup.ts";
import { backupHealth } from "../../../lib/admin/operations/health.ts";
import { findBackups } from "../../../lib/backup/catalog.ts";
import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import {
  backupKey,
  type BackupSummary,
  REQUESTS_AT_ONCE,
  summarySchema,
} from "../../../lib/backup/repository/repository.ts";
import { restoreCluster, type RestoreReport } from "../../../lib/backup/restore.ts";
import { restoreAtStart } from "../../../lib/backup/restore_at_start.ts";
import { findPoint } from "../../../lib/backup/restore_point.ts";
import { omissionLines } from "../../../lib/backup/restore_source.ts";
import { limitStoreGarbage, type StoreAccess, type Stores, StoreWork } from "../../../lib/backup/store_work.ts";
import { mapLimited } from "../../../lib/base/async/map_limited.ts";
import { keepAlive, repeat, systemClock, systemRandom } from "../../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { KafkaError } from "../../../lib/base/errors.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import type { Progress } from "../../../lib/broker/backup/snapshots/jobs.ts";
import { commandSizes } from "../../../lib/config/memory_plan.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { ignoreLost } from "../../../lib/storage/remote/object_store.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { DamagedFileError } from "../../../lib/volume/disk/json_file.ts";
import { memoryLimit } from "../../../lib/volume/disk/machine.ts";
import { keepOwnerOf, realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { ProgressBar, withProgress } from "../../progress_bar.ts";
import { parsePastTime } from "../../records/position.ts";
import { sizeText, timeText } from "../../text_table.ts";
import { type ConnectedOptions, printResult, table, withCluster } from "../cluster_options.ts";
import { restoreAdvice } from "./restore_advice.ts";
import { liftedRetentionLines, limitsText } from "./retention_text.ts";
import { configsOf } from "./topics_actions.ts";

const DEFAULT_REQUEST_TIMEOUT_S = 30;

type Options =
  & ConnectedOptions
  & { readonly [Name in "backup" | "data" | "topic" | "as" | "toDatetime"]?: string | undefined };

export async function run(context: CommandContext, options: Options & { readonly acceptLosses?: true }): Promise<void> {
  const report = await withJob(context, options, (client, show) => runBackup(client, options.acceptLosses, show));
  printResult(context, options, report, ({ id, bytes, uploadedBytes, problems }) => {
    const sizes = `${sizeText(bytes)} of records, ${sizeText(uploadedBytes)} uploaded`;
    if (problems.length === 0) return `backup ${id} is up to date: ${sizes}\n`;
    return `backup ${id} was made, but not every record can be read back:\n${bulleted(problems)}`;
  });
  if (report.problems.length > 0) throw new CommandFailure("the backup is incomplete");
}

function bulleted(lines: readonly string[]): string {
  return lines.map((line) => `- ${line}\n`).join("");
}

export async function status(context: CommandContext, from: string | undefined, options: Options): Promise<void> {
  if (from !== undefined) {
    const found = await withStores(context, options, async (stores) => {
      const { url, ids } = await findBackups(stores, from);
      const read = async (id: string) =>
        await stores.backup(url, backupKey(id)).then(summarySchema.parse, ignoreLost) ?? [];
      const { point } = await findPoint(stores, { url, ids }, {});
      const backups = (await mapLimited(ids.toReversed(), REQUESTS_AT_ONCE, read)).flat();
      return { url, backups, lastPointMs: point?.takenMs ?? null, problem: point?.loss?.message ?? null };
    });
    printResult(
      context,
      options,
      found,
      ({ url, backups, lastPointMs }) =>
        `${url}\n${lastPointMs === null ? "" : `has the changes up to ${timeText(lastPointMs)}\n`}\n${
          backupTable(backups)
        }`,
    );
    if (found.problem !== null) throw new CommandFailure(found.problem);
    return;
  }
  const found = await withCluster(context, options, backupHealth);
  if (found.url === null) throw new CommandFailure("the brokers have no backup.url");
  printResult(context, options, found, ({ url, intervalMs, ageMs, running, backups, neededUrls, formerUrls, pins }) =>
    [
      `${url}, ${intervalMs === 0 ? "on request" : `every ${intervalMs / 1000} s`}`,
      ...ageMs === null ? [] : [`holds all but the last ${Math.ceil(ageMs / 1000)} s`],
      ...running,
      ...neededUrls.map((other) => `still needs ${other}`),
      ...formerUrls.filter((other) => !neededUrls.includes(other)).map((other) => `no longer uses ${other}`),
      ...pins.map((pin) => `another cluster keeps objects from expiring: ${pin}`),
      `\n${backupTable(backups)}`,
    ].join("\n"));
  if (found.problems.length > 0 || found.ageMs === null) {
    throw new CommandFailure(found.problems.join("; ") || "there is no backup yet");
  }
}

function backupTable(backups: readonly BackupSummary[]): string {
  return table(
    ["BACKUP", "TAKEN", "#SIZE"],
    backups.map(({ id, takenMs, bytes }) => [id, timeText(takenMs), sizeText(bytes)]),
  );
}

export async function verify(context: CommandContext, from: string | undefined, options: Options): Promise<void> {
  const found = from === undefined
    ? await withJob(context, options, (client, show) => verifyServedBackup(client, options.backup ?? null, show))
    : await withStores(context, options, async (stores, progress) => {
      const { url, ids: [id] } = await findBackups(stores, from, options.backup);
      return {
        ...await stores.verify(url, id, { readsAll: true, readsIncrements: options.backup === undefined }, progress),
        unreadableStubs: [],
      };
    });
  const rows = found.losses.flatMap(({ key, problem, paths }) =>
    paths.map((path) => [`${found.url}/${key}`, problem, path])
  );
  const lines = unreadableRecords(found);
  const objects = rows.length === 0 ? "" : table(["OBJECT", "PROBLEM", "PART OF"], rows);
  printResult(context, options, found, ({ id }) => objects + bulleted(lines) || `backup ${id} is intact\n`);
  if (rows.length > 0) {
    throw new CommandFailure(`backup ${found.id} has lost ${counted(found.losses.length, "object")}`);
  }
  if (lines.length > 0) throw new CommandFailure("not every record can be read back");
}

export async function restore(
  context: CommandContext,
  url: string | undefined,
  options: Options & { readonly config?: string[]; readonly allowIncomplete?: true; readonly beforeNode?: number },
): Promise<void> {
  const { data, topic, backup: id, allowIncomplete: allowsIncomplete = false } = options;
  const configs = configsOf(options);
  const timeMs = options.toDatetime === undefined
    ? undefined
    : parsePastTime("--to-datetime", options.toDatetime, Date.now());
  let report: RestoreReport | null;
  if (topic !== undefined && data === undefined) {
    const params = {
      url: url ?? null,
      backup: id ?? null,
      topic,
      newName: options.as ?? topic,
      timeMs: timeMs ?? -1,
      configs,
      allowsIncomplete,
    };
    report = await withJob(context, options, (client, show) => restoreBackedUpTopic(client, params, show));
  } else if (url !== undefined && data !== undefined && (topic ?? options.as ?? options.bootstrap) === undefined) {
    const dataFolder = resolve(data).replaceAll(sep, "/");
    await keepOwnerOf(dataFolder);
    report = await withStores(
      context,
      options,
      (stores, progress) => {
        const order = { ...machine, stores, url, id, timeMs, dataFolder, configs, allowsIncomplete, progress };
        return options.beforeNode === undefined
          ? restoreCluster(order)
          : keepAlive(restoreAtStart(order, options.beforeNode));
      },
    );
  } else throw new UsageError(["expected URL and --data DIR for a whole cluster, or else --topic TOPIC"]);
  if (report === null) return printResult(context, options, null, () => `${data} holds a cluster.\n`);
  const advice = data === undefined ? [] : await restoreAdvice(context, data, report);
  printResult(
    context,
    options,
    report,
    (report) => restoreText(report, [`Brokers read from ${report.url} until they have copied the records.`, ...advice]),
  );
}

export function restoreText(
  { topics, id, takenMs, lacks, pinProblem, generationProblem }: RestoreReport,
  advice: readonly string[],
): string {
  return [
    table(["TOPIC", "#PARTITIONS", "RETENTION"], topics.map((one) => [one.topic, one.partitions, limitsText(one)])),
    ...liftedRetentionLines(topics),
    `Restored as of ${timeText(takenMs)}, from backup ${id}.`,
    ...omissionLines(lacks).map((line) => `- ${line}`),
    ...lacks.gaps.length > 0 ? ["Transactions that wrote to these partitions may be incomplete."] : [],
    ...pinProblem === null ? [] : [`If its cluster still runs, the backup may expire meanwhile: ${pinProblem}`],
    ...generationProblem
      ? [`The store has no record of this restore; the next needs a correct clock: ${generationProblem}`]
      : [],
    ...advice,
    "",
  ].join("\n");
}

function withJob<T>(
  context: CommandContext,
  options: Options,
  run: (client: ClusterClient, show: Progress) => Promise<T>,
) {
  return withCluster(context, options, (client) => withProgress(context.terminal, (show) => run(client, show)));
}

const machine = { disk: realDisk, clock: systemClock, random: systemRandom };

/** Runs `work` on the stores that the environment gives access to, and shows its progress. */
export async function withStores<T>(
  { terminal, environment, giveUp }: CommandContext,
  { timeout = DEFAULT_REQUEST_TIMEOUT_S }: { readonly timeout?: number | undefined },
  work: (stores: Stores, progress: SharedProgress, access: StoreAccess) => Promise<T>,
): Promise<T> {
  await giveUp("env");
  const progress = new SharedProgress();
  const bar = new ProgressBar(terminal, systemClock, 1);
  let shown = 0;
  const redraws = repeat(systemClock, 100, () => {
    const fraction = progress.done / progress.total || 0;
    bar.advance(fraction - shown, "");
    shown = fraction;
  });
  try {
    const access = { environment, timeoutMs: timeout * 1000, sizes: commandSizes(memoryLimit()).stores };
    using _ = limitStoreGarbage(systemClock, access);
    return await keepAlive(work(new StoreWork(machine, access), progress, access));
  } catch (error) {
    if (error instanceof KafkaError) throw new CommandFailure(error.message);
    throw error instanceof DiskError || error instanceof DamagedFileError
      ? new CommandFailure(errorText(error, { forPeople: true }))
      : error;
  } finally {
    redraws.cancel();
    bar.end();
  }
}
