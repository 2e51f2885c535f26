/** Implements `kaas backup`. */

import { runBackup, unreadableRecords, verifyServedBackup } from "../../../lib/admin/operations/backup.ts";
import { backupHealth } from "../../../lib/admin/operations/health.ts";
import { deleteRepository, findBackups, needsOf } from "../../../lib/backup/catalog.ts";
import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import { ownerState } from "../../../lib/backup/repository/promotions.ts";
import {
  backupKey,
  type BackupSummary,
  REQUESTS_AT_ONCE,
  summarySchema,
} from "../../../lib/backup/repository/repository.ts";
import type { RestoreReport } from "../../../lib/backup/restore.ts";
import { limitStoreGarbage, type StoreAccess, type Stores, StoreWork } from "../../../lib/backup/store_work.ts";
import {
  listOf,
  omissionLines,
  SAMPLE_BYTES,
  unreadLines,
  type VerifiedStore,
  verifiedStore,
} from "../../../lib/backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../../lib/base/advice.ts";
import { mapLimited } from "../../../lib/base/async/map_limited.ts";
import { keepAlive, repeat, systemClock, systemRandom } from "../../../lib/base/clock.ts";
import { CommandFailure } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { KafkaError } from "../../../lib/base/errors.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { sizeText, table, timeText } from "../../../lib/base/text_table.ts";
import type { Progress } from "../../../lib/broker/backup/snapshots/jobs.ts";
import { commandSizes } from "../../../lib/config/memory_plan.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { ignoreLost } from "../../../lib/storage/remote/object_store.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { DamagedFileError } from "../../../lib/volume/disk/json_file.ts";
import { memoryLimit } from "../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { ProgressBar, withProgress } from "../../progress_bar.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { liftedRetentionLines, limitsText } from "./retention_text.ts";

const DEFAULT_REQUEST_TIMEOUT_S = 30;

type Options = ConnectedOptions & { readonly backup?: string | undefined };

export async function run(
  context: CommandContext,
  options: Options & { readonly acceptDataLoss?: true },
): Promise<void> {
  const report = await withJob(context, options, (client, show) => runBackup(client, options.acceptDataLoss, show));
  printResult(context, options, report, ({ id, bytes, uploadedBytes, problems }) => {
    const sizes = `${sizeText(bytes)} of records, ${sizeText(uploadedBytes)} uploaded`;
    if (problems.length === 0) return `backup ${id} is up to date: ${sizes}\n`;
    return [`backup ${id} was made, but not every record can be read back:`, ...listOf(problems), ""].join("\n");
  });
  if (report.problems.length > 0) throw new CommandFailure("the backup is incomplete");
}

export async function status(context: CommandContext, from: string | undefined, options: Options): Promise<void> {
  if (from !== undefined) return await storeStatus(context, from, options);
  const found = await withCluster(context, options, (client) => backupHealth(client, { assesses: true }));
  const { url, intervalMs, ageMs, problems, neededUrls } = found;
  const verdict = url === null
    ? "The brokers make no backups: backup.url is not set or is none, or this cluster was restored with --drill."
    : ageMs === null
    ? "There is no backup yet."
    : problems.length > 0
    ? "The backups need attention:"
    : `Everything but the last ${Math.ceil(ageMs / 1000)} s can be restored.`;
  printResult(context, options, found, ({ notes, running, backups, formerUrls, pins }) =>
    [
      verdict,
      ...listOf(problems),
      ...notes,
      ...url === null ? [] : [`${url}, ${intervalMs === 0 ? "on request" : `every ${intervalMs / 1000} s`}`],
      ...running,
      ...neededUrls.map((other) => `still needs ${other}`),
      ...formerUrls.filter((other) => !neededUrls.includes(other)).map((other) => `no longer uses ${other}`),
      ...pins.map((pin) =>
        `another cluster still needs objects here, and protects them from garbage collection: ${pin}`
      ),
      backups.length > 0 ? `\n${backupTable(backups)}` : "",
    ].join("\n"));
  if (url === null) throw new CommandFailure("the brokers have no backup.url");
  if (problems.length > 0 || ageMs === null) throw new CommandFailure(problems.join("; ") || "there is no backup yet");
}

async function storeStatus(context: CommandContext, from: string, options: Options): Promise<void> {
  const found = await withStores(context, options, async (stores, progress) => {
    const url = await findBackups(stores, from);
    const assessed = await stores.assess(url, { readBytes: SAMPLE_BYTES }, progress);
    const read = async (id: string) =>
      await stores.backup(url, backupKey(id)).then(summarySchema.parse, ignoreLost) ?? [];
    const backups = (await mapLimited(await stores.ids(url), REQUESTS_AT_ONCE, read)).flat();
    return { ...verifiedStore(assessed), cluster: ownerState(assessed.owner.heartbeat, Date.now()), backups };
  });
  const { verdict, url, cluster, backups } = found;
  printResult(
    context,
    options,
    found,
    () => [...verdict, `${url}: ${cluster.text}`, "", backupTable(backups)].join("\n"),
  );
  requireIntact(found);
}

function requireIntact({ isComplete, losses }: VerifiedStore): void {
  if (losses.length > 0) throw new CommandFailure(`the object store has lost ${counted(losses.length, "object")}`);
  if (!isComplete) throw new CommandFailure("not every record can be read back");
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
      const query = { id: options.backup, readBytes: Infinity };
      const assessed = await stores.assess(await findBackups(stores, from, query.id), query, progress);
      return { ...verifiedStore(assessed), unreadableStubs: [] };
    });
  const rows = found.losses.flatMap(({ key, problem, paths }) =>
    (paths.length > 0 ? paths : ["-"]).map((path) => [`${found.url}/${key}`, problem, path])
  );
  const unreadable = unreadableRecords(found);
  const stubs = unreadable.length === 0 ? [] : ["Not every record of the cluster can be read:", ...listOf(unreadable)];
  const objects = rows.length === 0 ? "" : `\n${table(["OBJECT", "PROBLEM", "PART OF"], rows)}`;
  printResult(context, options, found, ({ verdict }) => [...stubs, ...verdict, objects].join("\n"));
  requireIntact({ ...found, isComplete: found.isComplete && unreadable.length === 0 });
}

export async function remove(
  context: CommandContext,
  given: string,
  { acceptDataLoss, yes }: { readonly acceptDataLoss?: true; readonly yes?: true },
): Promise<void> {
  const url = given.replace(/\/$/, "");
  await withStores(context, {}, async (stores) => {
    const needs = await needsOf(stores, url, Date.now());
    if (needs.length > 0 && !acceptDataLoss) {
      throw new CommandFailure(
        [`${url} is still needed:`, ...listOf(needs), `Add ${ACCEPT_DATA_LOSS} to delete it`].join("\n"),
      );
    }
    requireConsent(context, { yes }, `Permanently delete ${url} and all backups in it?`);
    await deleteRepository(stores, url);
  });
  context.terminal.out(`${url} was deleted\n`);
}

/**
 * Formats the report of a restore, starting with the verdict and any missing data.
 * @param verdict the start of a sentence, to which "as of TIME" is appended
 */
export function reportText(
  verdict: string,
  { topics, id, takenMs, lacks, unreadBytes, pinProblem, generationProblem }: RestoreReport,
  advice: readonly string[],
): string {
  const lacking = omissionLines(lacks);
  return [
    `${verdict} as of ${new Date(takenMs).toISOString()}${lacking.length > 0 ? ", but some data is missing:" : "."}`,
    ...listOf(lacking),
    ...lacks.gaps.length > 0 ? ["Transactions that wrote to these partitions may be incomplete."] : [],
    ...unreadLines(unreadBytes),
    ...pinProblem === null ? [] : [`Until the brokers can write to the object store, ${pinProblem}`],
    ...generationProblem
      ? [
        "This restore could not be recorded in the object store, so the next restore needs a correct clock: " +
        `${generationProblem}`,
      ]
      : [],
    "",
    table(["TOPIC", "#PARTITIONS", "RETENTION"], topics.map((one) => [one.topic, one.partitions, limitsText(one)])),
    ...liftedRetentionLines(topics),
    `The records come from base backup ${id} and the incremental backups after it.`,
    ...advice,
    "",
  ].join("\n");
}

export function withJob<T>(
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
