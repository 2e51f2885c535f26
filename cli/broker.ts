/**
 * `kaas broker`: serves Kafka clients until it receives a signal. The first SIGTERM or SIGINT shuts down cleanly: it
 * drains connections, makes acknowledged records durable and closes every partition. Another signal, a second or more
 * later, exits immediately.
 */

import { Command } from "@commander-js/extra-typings";
import { startConsole } from "../lib/admin/console/gateway/listener.ts";
import { startRegistry } from "../lib/admin/schemas/listener.ts";
import { readInheritance, reportInherited, reportRecorded } from "../lib/backup/settings/inheritance.ts";
import { systemClock, systemRandom } from "../lib/base/clock.ts";
import { CommandFailure } from "../lib/base/command_errors.ts";
import { formatAddress, isLoopback } from "../lib/base/ip_address.ts";
import { createLogger, errorText, type Logger } from "../lib/base/observability/logger.ts";
import { otlpSettingsOf } from "../lib/base/observability/otlp/otlp_settings.ts";
import { version } from "../lib/base/version.ts";
import type { RunningBroker } from "../lib/broker/start_broker.ts";
import type { WorkerSetup } from "../lib/broker/workers/worker_calls.ts";
import { withWorkerCount } from "../lib/broker/workers/worker_plan.ts";
import { recordedSettings } from "../lib/cluster/broker_config_store.ts";
import type { BrokerConfig } from "../lib/config/broker_config.ts";
import { dataFoldersOf } from "../lib/config/data_folder_settings.ts";
import { ListenerSecurity } from "../lib/config/listener_security.ts";
import { AUTO_WORKER_BYTES, fitToMemory } from "../lib/config/memory_plan.ts";
import { memoryLimit, spareDescriptor } from "../lib/volume/disk/machine.ts";
import { realDisk } from "../lib/volume/disk/real_disk.ts";
import { adviceIfFull } from "../lib/volume/isolation/ballast.ts";
import { isControllerOnly, type SettingSources, type StartSettings } from "./broker_settings.ts";
import { type CommandContext, isSwitchedOn, type SetExitCode, unlessStopped } from "./command_context.ts";
import { runController } from "./controller.ts";
import { exitCode } from "./exit.ts";
import { warnOfLostRecords } from "./kafka/image_volumes.ts";
import { refuseIfSecured } from "./secure/settings.ts";
import { shortNames } from "./setting_names.ts";
import { gatherSettings, reportKafkaSettings, withSettingOptions } from "./start_options.ts";
import { startupBanner } from "./startup_banner.ts";
import { requireMounted } from "./volume/mounts.ts";

/** Creates the command. It calls `endWith` if the broker does not stop cleanly. */
export function brokerCommand(context: CommandContext, endWith: SetExitCode) {
  const command = new Command("broker")
    .description("Serve Kafka clients. A single broker is a complete system.")
    .usage("[--secure] [--data DIR] [--listen [NAME=]HOST:PORT]... [--set NAME=VALUE]...");
  return withSettingOptions(command, shortNames)
    .option(
      "--secure",
      "enable TLS, authentication and ACLs; creates an administrator and a client properties file (environment: " +
        "KAAS_SECURE)",
    )
    .addHelpText(
      "after",
      `
Settings are read in this order of precedence: flag, environment, file, default. In the environment,
log.retention.ms is KAAS_LOG_RETENTION_MS. The KAFKA_* variables of Kafka's images are read with --container,
or beside one that only a broker has, such as KAFKA_LISTENERS. A file is YAML or Java properties.
SIGTERM or SIGINT stops the broker cleanly; another signal, a second or more later, exits immediately.`,
    )
    .action(async (flags: Record<string, unknown>) => {
      const secure = flags.secure === true || isSwitchedOn(context.environment, "KAAS_SECURE");
      // The volume may hang while the former settings are read, and a signal from then on must not be lost.
      let stopSignal: Promise<string> | undefined;
      const nextStopSignal = () => stopSignal ??= context.nextStopSignal();
      const readFormer = (dataFolder: string) => formerSettingsIn(dataFolder, nextStopSignal());
      const settings = await gatherSettings({ ...flags, secure }, context, readFormer);
      if (isControllerOnly(settings.config)) return await runController(settings, null, context);
      const clean = await serve(settings, { ...context, nextStopSignal }, flags.container === true);
      if (!clean) endWith(exitCode.failure);
    });
}

/** Returns the settings that a broker inherits in a data folder. @throws {CommandFailure} */
async function formerSettingsIn(
  dataFolder: string,
  stopSignal: Promise<string>,
): Promise<Pick<SettingSources, "former" | "recorded">> {
  try {
    const reading = Promise.all([readInheritance(realDisk, dataFolder), recordedSettings(realDisk, dataFolder)]);
    const [inheritance, recorded] = await unlessStopped(reading, stopSignal);
    return { former: inheritance?.settings, recorded };
  } catch (error) {
    throw new CommandFailure(`cannot start: ${errorText(error, { forPeople: true })}`);
  }
}

/** Runs the broker until it receives a stop signal or is superseded. Returns whether it stopped cleanly. */
async function serve(settings: StartSettings, context: CommandContext, isContainer: boolean): Promise<boolean> {
  const { terminal, nextStopSignal, giveUp, reportUnhandled } = context;
  const log = { level: settings.logLevel, format: settings.logFormat ?? (terminal.outIsTerminal ? "text" : "json") };
  using logger = createLogger({ ...log, clock: systemClock, write: terminal.out });
  const stopSignal = nextStopSignal();
  reportUnhandled((error) => logger.error("unexpected failure; please report it", { error }));
  const { startBroker } = await import("../lib/broker/start_broker.ts");
  const { requireCluster } = await import("../lib/cluster/controller/startup_checks.ts");
  await giveUp("env");
  reportRecorded(logger, settings.recorded);
  reportInherited(logger, settings.inherited);
  let broker: RunningBroker;
  try {
    const { healthAddress, savedSettings } = settings;
    // `secured` already writes to the folder.
    await unlessStopped(requireCluster({ disk: realDisk, config: settings.config }), stopSignal);
    await unlessStopped(requireMounted(context, settings.config), stopSignal);
    const config = await fitted(await unlessStopped(secured(settings, context), stopSignal));
    const setup = { module: Deno.mainModule, log, environment: context.environment, savedSettings };
    const workers = config.workers > 1 ? await loadWorkers(config, setup) : undefined;
    const otlp = otlpSettingsOf(context.environment, logger);
    const starting = startBroker(config, logger, {
      healthAddress,
      otlp,
      threadModule: Deno.mainModule,
      spareDescriptor,
      workers,
      savedSettings,
      wantedTopics: settings.topics,
      variables: context.environment,
    });
    broker = await unlessStopped(starting, stopSignal);
  } catch (error) {
    const advice = adviceIfTaken(error) || adviceIfFull(error, dataFoldersOf(settings.config)[0]);
    throw new CommandFailure(`cannot start: ${errorText(error, { forPeople: true })}${advice}`);
  }
  if (isContainer) await warnOfLostRecords(context, logger, dataFoldersOf(settings.config), broker.isNewCluster);
  const webConsole = startConsole(broker, settings, logger);
  const registry = startRegistry(broker, settings, logger);
  sayStarted(broker, settings, logger, { console: webConsole?.url, registry: registry?.url });
  if (terminal.outIsTerminal && settings.logFormat !== "json") {
    const served = {
      ...broker,
      dataFolder: settings.dataFolder,
      consoleUrl: webConsole?.url ?? null,
      registryUrl: registry?.url ?? null,
      clientFile: settings.clientFile,
    };
    terminal.out(`\n${startupBanner(served, context.invocation)}\n`);
  }
  const superseded = broker.superseded.then((reason) => ({ reason }));
  const ending = await Promise.race([stopSignal.then((signal) => ({ signal })), superseded]);
  await webConsole?.stop();
  if ("reason" in ending) {
    logger.error("stopping: this broker was superseded and must not acknowledge writes", ending);
    await registry?.stop();
    return false;
  }
  logger.info("stopping", ending);
  try {
    await broker.stop();
  } catch (error) {
    logger.error("shutdown failed", { error });
    return false;
  } finally {
    // Like the listeners, the registry serves until the handover has ended.
    await registry?.stop();
  }
  logger.flush();
  logger.info("stopped");
  return true;
}

/** Returns the settings with the workers and budgets that fit this machine or container. @throws {Error} */
async function fitted(given: BrokerConfig): Promise<BrokerConfig> {
  const limitBytes = memoryLimit(given.get("memory.limit.bytes"));
  const fittingWorkers = Math.max(1, Math.floor(limitBytes / AUTO_WORKER_BYTES));
  const config = withWorkerCount(given, Math.min(navigator.hardwareConcurrency, fittingWorkers));
  if (limitBytes === Infinity) return config;
  const { diskThreadCount } = await import("../lib/volume/isolation/volume_access.ts");
  return fitToMemory(config, limitBytes, await diskThreadCount({ clock: systemClock, config }));
}

function adviceIfTaken(error: unknown): string {
  if (!(error instanceof Error && error.cause instanceof Deno.errors.AddrInUse)) return "";
  const flag = error.message.startsWith("health") ? "--health-listen" : "--listen";
  return `; stop the program that has the port, perhaps another broker, or choose another with ${flag} HOST:PORT`;
}

/** Returns the settings, completed by the set-up of `--secure`. @throws {Error} */
async function secured(
  { config, dataFolder, clientFile }: StartSettings,
  context: CommandContext,
): Promise<BrokerConfig> {
  if (clientFile !== undefined) {
    return await (await import("./secure/setup.ts")).setUpSecurity(context, config, dataFolder);
  }
  await refuseIfSecured(config, dataFolder);
  return config;
}

async function loadWorkers(config: BrokerConfig, setup: WorkerSetup) {
  const { OtherWorkers } = await import("../lib/broker/workers/other_workers.ts");
  const workers = new OtherWorkers({ config, clock: systemClock, random: systemRandom, setup });
  await workers.load();
  return workers;
}

function sayStarted(
  broker: RunningBroker,
  settings: StartSettings,
  logger: Logger,
  urls: Record<"console" | "registry", string | undefined>,
): void {
  logger.info("kaas broker started", {
    version,
    nodeId: broker.nodeId,
    ...broker.workers > 1 && { workers: broker.workers },
    listeners: broker.listeners.map(({ name, host, port }) => `${name}://${formatAddress({ host, port })}`)
      .join(","),
    ...openListenersWarning(broker, settings),
    data: settings.dataFolder,
    ...settings.clientFile && { clientFile: settings.clientFile },
    ...(broker.healthPort === null ? {} : { health: broker.healthPort }),
    ...urls.console && { console: urls.console },
    ...urls.registry && { registry: urls.registry },
    topics: broker.topicCount,
    partitions: broker.partitionCount,
    ...reportKafkaSettings(settings, logger),
    startMs: Math.round(performance.now()),
  });
}

/** Names the listeners that serve other machines without asking who they are. */
function openListenersWarning({ listeners }: RunningBroker, { config }: StartSettings): { warning?: string } {
  const open = listeners.filter(({ name, host }) =>
    !isLoopback(host) && new ListenerSecurity(config, name).admitsAnonymous
  ).map(({ name }) => name).join(" or ");
  return open === "" ? {} : { warning: `anyone on the network can use listener ${open} without authentication` };
}
