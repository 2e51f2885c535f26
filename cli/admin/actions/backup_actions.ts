/** Implements `kaas backup`. */

import {
  planBackup,
  planVerification,
  storeFailures,
  verificationOutcome,
} from "../../../lib/admin/operations/changes/backup.ts";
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
import { limitStoreGarbage, type StoreAccess, type Stores, StoreWork } from "../../../lib/backup/store_work.ts";
import { listOf, SAMPLE_BYTES, verifiedStore } from "../../../lib/backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../../lib/base/advice.ts";
import { mapLimited } from "../../../lib/base/async/map_limited.ts";
import { keepAlive, repeat, systemClock, systemRandom } from "../../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { KafkaError } from "../../../lib/base/errors.ts";
import { errorText } from "../../../lib/base/observability/logger.ts";
import { sizeText, table, timeText } from "../../../lib/base/text_table.ts";
import { commandSizes } from "../../../lib/config/memory_plan.ts";
import { parseSetting } from "../../../lib/config/setting.ts";
import { brokerSettings } from "../../../lib/config/settings.ts";
import { ignoreLost } from "../../../lib/storage/remote/object_store.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { DamagedFileError } from "../../../lib/volume/disk/json_file.ts";
import { memoryLimit } from "../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { ProgressBar } from "../../progress_bar.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { perform, printOutcome } from "../perform.ts";

const DEFAULT_REQUEST_TIMEOUT_S = 30;

type Options = ConnectedOptions & { readonly backup?: string | undefined };

export function run(context: CommandContext, options: Options & { readonly acceptDataLoss?: true }): Promise<void> {
  return perform(context, { ...options, yes: options.acceptDataLoss }, planBackup, {
    acceptsLosses: options.acceptDataLoss === true,
  });
}

export async function status(context: CommandContext, from: string | undefined, options: Options): Promise<void> {
  if (from !== undefined) return await storeStatus(context, from, options);
  const found = await withCluster(context, options, backupHealth);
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
      ...formerUrls.filter((other) => !neededUrls.includes(other)).map((other) =>
        `no longer uses ${other}; unless another cluster does, nothing there expires, not even deleted records: kaas backup delete ${other}`
      ),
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
  const lines = [...verdict, `${url}: ${cluster.text}`, "", ...backupTable(backups).trimEnd().split("\n")];
  printOutcome(context, options, { result: found, lines, failures: storeFailures(found) });
}

function backupTable(backups: readonly BackupSummary[]): string {
  return table(
    ["BACKUP", "TAKEN", "#SIZE"],
    backups.map(({ id, takenMs, bytes }) => [id, timeText(takenMs), sizeText(bytes)]),
  );
}

export async function verify(context: CommandContext, from: string | undefined, options: Options): Promise<void> {
  if (from === undefined) return await perform(context, options, planVerification, { backup: options.backup ?? null });
  const found = await withStores(context, options, async (stores, progress) => {
    const query = { id: options.backup, readBytes: Infinity };
    return verifiedStore(await stores.assess(await findBackups(stores, from, query.id), query, progress));
  });
  printOutcome(context, options, verificationOutcome({ ...found, unreadableStubs: [] }));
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

const machine = { disk: realDisk, clock: systemClock, random: systemRandom };

/** Commands take no settings, but run with a broker's variables. @throws {UsageError} */
function givenMemoryLimit(environment: CommandContext["environment"]): number {
  const variable = ["KAAS_MEMORY_LIMIT_BYTES", "KAFKA_MEMORY_LIMIT_BYTES"].find((name) => environment[name]);
  if (variable === undefined) return -1;
  const outcome = parseSetting(brokerSettings["memory.limit.bytes"], environment[variable]);
  if (!outcome.ok) throw new UsageError([`${variable}: ${outcome.message}`]);
  return outcome.value as number;
}

/** Runs `work` on the stores that the environment gives access to, and shows its progress. */
export async function withStores<T>(
  { terminal, environment, giveUp }: CommandContext,
  { timeout = DEFAULT_REQUEST_TIMEOUT_S }: { readonly timeout?: number | undefined },
  work: (stores: Stores, progress: SharedProgress, access: StoreAccess) => Promise<T>,
): Promise<T> {
  const limitBytes = memoryLimit(givenMemoryLimit(environment));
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
    const access = { environment, timeoutMs: timeout * 1000, sizes: commandSizes(limitBytes).stores };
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
