/** Implements `kaas standby`, `kaas promote`, `kaas restore` and `kaas diverged`. */

import { closeSync, fsyncSync, openSync, writeFileSync } from "node:fs";
import { resolve, sep } from "node:path";
import { configsOf } from "../../../lib/admin/operations/changes/settings.ts";
import { restoreLines } from "../../../lib/admin/operations/restore_text.ts";
import { isControllerRunning } from "../../../lib/admin/operations/volume.ts";
import { type Divergence, OldSite } from "../../../lib/backup/standby/old_site.ts";
import {
  cancelPromotion,
  drill,
  promote,
  type PromotionOptions,
  type PromotionReport,
  restore,
} from "../../../lib/backup/standby/promotion.ts";
import { restoreAtStart } from "../../../lib/backup/standby/restore_at_start.ts";
import { Standby } from "../../../lib/backup/standby/standby.ts";
import { DivergedError, prepareStandby } from "../../../lib/backup/standby/standby_folder.ts";
import { serveStandbyHealth, type StandbyStatus } from "../../../lib/backup/standby/standby_health.ts";
import { settleAll } from "../../../lib/base/async/settle_all.ts";
import { sleep, systemClock, systemRandom, until } from "../../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import type { HealthAddress } from "../../../lib/base/observability/health_server.ts";
import { createLogger, errorText, silentLogger } from "../../../lib/base/observability/logger.ts";
import { table, timeText } from "../../../lib/base/text_table.ts";
import { concatenate } from "../../../lib/protocol/records/concatenate.ts";
import { RecordsFault } from "../../../lib/protocol/records/fault.ts";
import { recordsOf } from "../../../lib/protocol/records/record.ts";
import { CertificateWatch, httpClientStores } from "../../../lib/security/tls/certificate_watch.ts";
import { exists } from "../../../lib/volume/disk/exists.ts";
import { keepOwnerOf, realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { STANDBY_FOLDER } from "../../../lib/volume/layout.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { DIVERGED, jsonPrinter } from "../../records/json_lines.ts";
import { parseInterval, parsePastTime } from "../../records/position.ts";
import { dataFolderOf, requireStopped, usedDataFolderOf } from "../../volume/data_folder.ts";
import { printResult } from "../cluster_options.ts";
import { withStores } from "./backup_actions.ts";
import { settingsOf } from "./configs_actions.ts";
import { restoreAdvice } from "./restore_advice.ts";

const platform = { disk: realDisk, clock: systemClock, random: systemRandom, logger: silentLogger };
/** A promotion in the standby's container must end before the standby does. */
const PROMOTED_MS = 2000;
const STANDARD_OUTPUT = 1;
/** The first sentence of the report, by what became of the old site. "as of TIME" is appended. */
const VERDICTS = {
  stopped: "The old site has stopped. This folder has its records",
  silent: "Took over from an old site that did not answer. This folder has its records",
  unasked: "Took over without the object store, so the old site was not stopped. This folder has its records",
  untouched: "Made a separate cluster, and left the old site alone. It has the records",
};

type Options<Texts extends string, Flags extends string> =
  & { readonly [Name in "data" | Texts]?: string }
  & { readonly [Name in "json" | Flags]?: true };

export async function standby(
  context: CommandContext,
  store: string,
  options: Options<"healthListen" | "interval", "once" | "acceptDataLoss" | "hold" | "yes">,
): Promise<void> {
  const { terminal, environment } = context;
  const intervalMs = parseInterval("--interval", options.interval!);
  const healthAddress = options.once ? null : healthAddressOf(options.healthListen ?? environment.KAAS_HEALTH_LISTEN);
  const dataFolder = absolute(await dataFolderOf(context, options));
  const format = terminal.outIsTerminal ? "text" : "json";
  using logger = createLogger({ level: "info", format, clock: systemClock, write: terminal.out });
  let status: StandbyStatus = { pointMs: null, currentMs: systemClock.monotonicMs(), problem: null };
  const certificates = new CertificateWatch(systemClock, logger, await httpClientStores(platform.disk, environment));
  certificates.start();
  using _watching = { [Symbol.dispose]: () => certificates.stop() };
  const metrics = () => certificates.metrics();
  // An old site's folder may take longer to prepare than a liveness probe waits.
  const health = healthAddress &&
    await Promise.try(serveStandbyHealth, { ...platform, logger }, () => status, healthAddress, metrics).catch(
      (error) => {
        throw new CommandFailure(errorText(error, { forPeople: true }));
      },
    );
  await using _ = { [Symbol.asyncDispose]: async () => await health?.close() };
  const prepared = await withStores(context, {}, async (_stores, _progress, access) => {
    const volume = { ...platform, logger, dataFolder, access };
    const url = await prepareStandby({
      ...volume,
      url: store,
      acceptsLosses: options.acceptDataLoss ?? false,
      requireConsent: (question, doomed) => requireConsent(context, options, question, doomed),
      requireStopped: () => requireSiteStopped(dataFolder),
    });
    return { url, follower: await Standby.open(volume, url) };
  }).catch((error) => options.hold && error instanceof DivergedError ? error : Promise.reject(error));
  if (prepared instanceof DivergedError) {
    status.problem = prepared.message;
    logger.error("not following", { problem: status.problem, health: health?.port });
    await context.nextStopSignal();
    throw prepared;
  }
  const { url, follower } = prepared;
  status = follower;
  if (options.once) {
    await follower.follow();
    if (follower.problem !== null) throw new CommandFailure(follower.problem);
    const time = new Date(follower.pointMs!).toISOString();
    return terminal.out(`${dataFolder} has everything up to ${time}; ${follower.owner.text}\n`);
  }
  const stopSignal = context.nextStopSignal();
  logger.info("kaas standby started", { url, data: dataFolder, health: health?.port });
  const stopped = new AbortController();
  const following = async () => {
    while (await follower.follow()) await sleep(systemClock, intervalMs, stopped.signal);
    await until(systemClock, async () => !await exists(realDisk, `${dataFolder}/${STANDBY_FOLDER}`), {
      intervalMs: 100,
      timeoutMs: 60_000,
    });
    await sleep(systemClock, PROMOTED_MS);
    return { reason: "the folder has been promoted" };
  };
  // The mirror is usable at any moment, so nothing has to be finished.
  logger.info("stopping", await Promise.race([following(), stopSignal.then((signal) => ({ signal }))]));
  stopped.abort();
}

/** A separate controller does not exit at a promotion, and would write into the standby's folder. @throws {CommandFailure} */
async function requireSiteStopped(dataFolder: string): Promise<void> {
  const [, hasController] = await settleAll([requireStopped(dataFolder), isControllerRunning(dataFolder)]);
  if (hasController) throw new CommandFailure("a controller is running: stop all controllers first");
}

type SwitchOptions = Options<"wait", "acceptDataLoss" | "verify" | "yes"> & {
  readonly config?: string[];
  readonly timeout?: number;
};

export async function promoteStandby(
  context: CommandContext,
  options: SwitchOptions & Options<"drill", "cancel">,
): Promise<void> {
  const dataFolder = absolute(await dataFolderOf(context, options));
  const target = absolute(options.drill ?? dataFolder);
  if (target.startsWith(`${dataFolder}/`)) throw new UsageError(["--drill: expected a folder outside the standby's"]);
  const report = await withSwitch(context, options, dataFolder, (order) => {
    if (options.cancel) return cancelPromotion(order);
    return options.drill === undefined ? promote(order) : drill(order, target);
  });
  if (report === undefined) {
    const text =
      "No promotion is in progress any more. If the old site had stopped, it resumes, and so does the standby.\n";
    return printResult(context, options, { isCancelled: true }, () => text);
  }
  if (options.cancel && !options.json) {
    context.terminal.out("It was too late to cancel: the promotion had already been committed.\n");
  }
  await printReport(context, options, target, report);
  if (options.cancel) throw new CommandFailure("this folder is already the active cluster; start its brokers");
}

export async function restoreCluster(
  context: CommandContext,
  url: string,
  options: SwitchOptions & Options<"backup" | "toDatetime", "drill"> & { readonly beforeNode?: number },
): Promise<void> {
  const { toDatetime, backup: id, beforeNode: nodeId, drill: isDrill = false } = options;
  const timeMs = toDatetime === undefined
    ? undefined
    : parsePastTime(context.terminal, "--to-datetime", toDatetime, Date.now());
  const dataFolder = absolute(options.data!);
  await keepOwnerOf(dataFolder);
  const report = await withSwitch(context, options, dataFolder, (given) => {
    const order = { ...given, id, timeMs };
    if (nodeId !== undefined) return restoreAtStart(order, { url, nodeId, isDrill });
    return isDrill ? drill(order, dataFolder, url) : restore(order, url);
  });
  if (report === null) return printResult(context, options, null, () => `${options.data} holds a cluster.\n`);
  await printReport(context, options, dataFolder, report);
}

function withSwitch<T>(
  context: CommandContext,
  options: SwitchOptions,
  dataFolder: string,
  run: (order: PromotionOptions) => Promise<T>,
): Promise<T> {
  const order = {
    ...platform,
    dataFolder,
    configs: configsOf(settingsOf(options)),
    acceptsLosses: options.acceptDataLoss,
    verifies: options.verify,
    waitMs: parseInterval("--wait", options.wait!),
    requireConsent: (question: string) => requireConsent(context, options, question),
    ...options.yes && { confirmed: "all" as const },
  };
  return withStores(context, options, (_stores, progress, access) => run({ ...order, progress, access }));
}

async function printReport(
  context: CommandContext,
  options: SwitchOptions,
  dataFolder: string,
  report: PromotionReport,
) {
  const { oldSite, isLossless } = report;
  const verdict = isLossless
    ? "Switched without loss: the old site has stopped, and this folder has all that it acknowledged,"
    : VERDICTS[oldSite ?? "untouched"];
  const laterRecords = [
    "An old site that cannot reach the object store still acknowledges writes: keep clients away from it.",
    "If its volume has survived, kaas diverged --data DIR lists and exports the later records there.",
  ];
  const advice = [
    ...oldSite && oldSite !== "stopped" ? laterRecords : [],
    ...await restoreAdvice(context, dataFolder, report),
  ];
  printResult(context, options, report, () => [...restoreLines(verdict, report), ...advice, ""].join("\n"));
}

export async function diverged(
  context: CommandContext,
  store: string | undefined,
  options: Options<"export", never>,
): Promise<void> {
  const dataFolder = absolute(await usedDataFolderOf(context, options));
  const report = await withStores(context, {}, async (_stores, _progress, access) => {
    const site = await OldSite.open({ ...platform, dataFolder, access }, store);
    await requireStopped(dataFolder);
    const { lacking, referenced } = await site.divergedSchemas();
    const partitions = options.export === undefined ? await site.diverged() : await exportTo(options.export, (file) => {
      if (lacking.length > 0) writeFileSync(file, `${JSON.stringify({ schemas: [...referenced, ...lacking] })}\n`);
      return writeDiverged(site, file);
    });
    const schemas = lacking.map(({ subject, version, id }) => ({ subject, version, id }));
    return { takenMs: site.kept.takenMs, partitions, schemas };
  });
  if (options.export === "-") return;
  printResult(context, options, report, ({ takenMs, partitions, schemas }) => {
    const records = partitions.map((one) => [one.topic, one.partition, one.firstOffset, one.records, one.uncommitted]);
    const versions = schemas.map(({ subject, version, id }) => [subject, version, id]);
    const tables = [
      ...records.length > 0
        ? [table(["TOPIC", "#PARTITION", "#FIRST OFFSET", "#RECORDS", "#UNCOMMITTED"], records)]
        : [],
      ...versions.length > 0 ? [table(["SUBJECT", "#VERSION", "#SCHEMA ID"], versions)] : [],
    ];
    if (tables.length === 0) return "The new site has all records and schemas that this site has acknowledged.\n";
    const parted = takenMs > 0 ? ` The sites diverged at ${timeText(takenMs)}.` : "";
    return `This site has records or schemas that cannot be restored from the object store.${parted}\n\n${
      tables.join("\n")
    }`;
  });
  if (options.export !== undefined && !options.json) context.terminal.out(`Wrote ${options.export}.\n`);
}

/** A named file is durable when this resolves. */
async function exportTo<T>(path: string, write: (file: number) => Promise<T>): Promise<T> {
  if (path === "-") return await write(STANDARD_OUTPUT);
  const file = await Promise.try(openSync, path, "wx", 0o600).catch((error) => {
    throw new CommandFailure(`--export: ${errorText(error, { forPeople: true })}`);
  });
  try {
    const written = await write(file);
    fsyncSync(file);
    return written;
  } finally {
    closeSync(file);
  }
}

function writeDiverged(site: OldSite, file: number): Promise<Divergence[]> {
  return site.diverged(({ topic, index: partition }, batch, uncommitted) => {
    const records = recordsOf(batch);
    if (records instanceof RecordsFault) {
      throw new CommandFailure(`${topic}/${partition} has a batch that cannot be read`);
    }
    const lines = records.flatMap((record) =>
      jsonPrinter({ ...DIVERGED, topic, partition, ...record, ...uncommitted && { uncommitted } })
    );
    writeFileSync(file, concatenate(lines));
  });
}

function healthAddressOf(text: string | undefined): HealthAddress | null {
  if (!text) return null;
  const [, hostname, port] = /^\[?(.*?)\]?:(\d+)$/.exec(text) ?? [];
  if (port === undefined) {
    throw new UsageError([`--health-listen: ${JSON.stringify(text)} is not accepted, expected HOST:PORT`]);
  }
  return { hostname: hostname || "0.0.0.0", port: Number(port) };
}

function absolute(path: string): string {
  return resolve(path).replaceAll(sep, "/");
}
