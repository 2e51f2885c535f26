/**
 * A dedicated controller process. Brokers do not campaign while one is alive. Of several, one is active and the others
 * stand by. `startController` creates each component from those above it, and then lists the order in which they start.
 */
import { systemClock, systemRandom } from "../../base/clock.ts";
import { type Component, inOrder, polling } from "../../base/lifecycle.ts";
import { type ControllerHealthState, controllerIsHealthy, controllerIsReady } from "../../base/observability/health.ts";
import { type HealthAccess, type HealthAddress, serveHealth } from "../../base/observability/health_server.ts";
import { LimitHits } from "../../base/observability/limit_hits.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { MetricExport } from "../../base/observability/metric_export.ts";
import type { OtlpSettings } from "../../base/observability/otlp/otlp_settings.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { BrokerConnections } from "../../network/client/broker_connections.ts";
import { ClusterSecret } from "../../security/authentication/cluster_secret.ts";
import { type CertificateStore, CertificateWatch } from "../../security/tls/certificate_watch.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { FileReplacer } from "../../volume/disk/json_file.ts";
import { machineIdentity } from "../../volume/disk/machine.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import { accessVolume } from "../../volume/isolation/volume_access.ts";
import { clusterFolderOf } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import { ChangeLock } from "../../volume/state/change_lock.ts";
import { UnknownFormatError } from "../../volume/state/format_version.ts";
import type { StateOptions } from "../../volume/state/state_file.ts";
import { LEASE_POLL_MS, type LeaseWatch } from "../lease/lease_watch.ts";
import type { Assignment } from "../membership/assignment.ts";
import { AssignmentFile } from "../membership/assignment_file.ts";
import { rebalanceIntervalMs } from "../membership/balance_policy.ts";
import { type BrokerRecord, listenerForBrokers } from "../membership/broker_record.ts";
import { Heartbeats } from "../membership/heartbeats.ts";
import { Topics } from "../topics/topic_registry.ts";
import { FolderTopicStore } from "../topics/topic_store.ts";
import type { Controller } from "./controller.ts";
import { controllerMetrics } from "./controller_metrics.ts";
import { ControllerTopics } from "./controller_topics.ts";
import { createController, type Election, type VolumeView, watchBrokers } from "./create_controller.ts";
import { controllerAccess } from "./health_access.ts";
import { openVolume } from "./open_volume.ts";
import { acquirePresence, type Presence } from "./presence.ts";

/** The state available to work that runs while the controller is active. */
export interface ActiveController {
  readonly name: string;
  readonly dataFolder: string;
  readonly config: BrokerConfig;
  readonly lock: ChangeLock;
  readonly topics: Topics;
  readonly brokers: LeaseWatch<BrokerRecord>;
  /** Returns the fence of the current term. @throws {DiskError} between terms */
  fence(): FileReplacer;
  /** Returns the latest assignment that this controller wrote, or null. */
  assignment(): Assignment | null;
  /** Must be checked before each action that only the active controller may take. */
  isActive(): boolean;
}

export interface StartControllerOptions {
  /** An election to win before taking the volume's lease. */
  readonly election?: Election & Component & { readonly problem: string | null };
  /** Runs beside the controller, also on standby. Its problems make the process unhealthy. */
  readonly operator?: Component & { problems(): string[] };
  /** Address of the health listener, or null for none. */
  readonly healthAddress?: HealthAddress | null;
  /** Where to push metrics; null for nowhere. */
  readonly otlp?: OtlpSettings | null;
  /** The certificates that the process uses as a client. */
  readonly certificateStores?: readonly CertificateStore[];
  /** Entry module of helper threads, or null to do all work on this thread. */
  readonly threadModule?: string | null;
  /** Starts additional work of the active controller. It is stopped when the controller steps down. */
  onActive?(controller: ActiveController): { stop(): Promise<void> };
}

/** A controller that campaigns or is active. */
export interface RunningController {
  readonly name: string;
  /** Whether this controller holds the lease and assigns partitions. */
  readonly isActive: boolean;
  /** Port of the health listener, or null if there is none. */
  readonly healthPort: number | null;
  /** Resolves with the reason if a later version has raised the format, so that this process must stop. */
  readonly superseded: Promise<string>;
  /** Steps down. */
  stop(): Promise<void>;
}

/**
 * Starts to campaign for the volume's controller.
 * @throws {DiskError} when the volume cannot be used
 */
export async function startController(
  config: BrokerConfig,
  logger: Logger,
  options: StartControllerOptions = {},
): Promise<RunningController> {
  const { election, operator, onActive, otlp, healthAddress = null, threadModule = null } = options;

  // The volume.
  const clock = systemClock;
  const random = systemRandom;
  const { disk, locks } = await accessVolume({ disk: realDisk, clock, logger, config }, threadModule);
  const platform: Platform = { disk, clock, random, logger };
  const machine = machineIdentity();
  const { dataFolder, clusterId, folders } = await openVolume({ disk, clock, random, logger, config });

  // The lease that shows this process to be alive, and the view of the brokers.
  const durationMs = config.get("broker.session.timeout.ms");
  const name = `controller-${machine.host}-${random.uuid().slice(0, 8)}`;
  const volume: VolumeView = { disk, clock, dataFolder, machine, locks, nodeId: null, durationMs };
  const brokers = watchBrokers(volume);
  const presence = await acquirePresence(volume, random, name);

  // Topics.
  const lock = new ChangeLock({ ...platform, dataFolder, holder: name, expiryMs: durationMs, isFrozen: () => false });
  // Only the brokers know how long deleted topics are kept.
  const store = new FolderTopicStore({ ...platform, dataFolder, folders, lock, retentionMs: () => Infinity });
  const controllerTopics = new ControllerTopics({ clock, brokers });
  const topics = await Topics.load({
    ...platform,
    config,
    store,
    noRoom: () => brokers.observations().find(({ alive, record }) => alive && record.noRoom)?.record.noRoom ?? null,
    closedEverywhere: (topic) => controllerTopics.closedEverywhere(topic),
  });

  // The controller, and its heartbeats to the brokers.
  const stateFiles: StateOptions = { disk, clock, logger, lock, dataFolder };
  const secret = new ClusterSecret(stateFiles);
  const connections = new BrokerConnections({
    clock,
    logger,
    clientId: name,
    addressOf: (id) => listenerForBrokers(brokers.observations().find(({ record }) => record.nodeId === id)?.record),
    logIn: (exchange, certificate) => secret.logIn(exchange, certificate),
  });
  const certificates = new CertificateWatch(clock, logger, options.certificateStores ?? []);
  const problems = (): string[] =>
    [controller.problem ?? [], operator?.problems() ?? [], certificates.problems().map(({ text }) => text)].flat();
  const heartbeats = new Heartbeats({ clock, connections, brokers, problems });
  const controller = createController(platform, {
    volume,
    holder: name,
    address: "",
    brokers,
    topics,
    folders,
    election,
    heartbeats,
    file: new AssignmentFile(disk, clusterFolderOf(dataFolder)),
    rebalanceIntervalMs: rebalanceIntervalMs(config),
    host: {
      remembered: () => null,
      shouldCampaign: () => true,
      onAssigned: (assignment) => controllerTopics.assigned(assignment),
      // Brokers campaign once the presence lease has expired.
      shouldYield: () => presence.lease.confirm() === false,
    },
  });
  // Topics and the controller need each other: a deletion waits for an assignment, which is planned from the topics.
  controllerTopics.connect(topics, controller);
  await brokers.observe();
  const active: ActiveController = {
    name,
    dataFolder,
    config,
    lock,
    topics,
    brokers,
    assignment: () => controllerTopics.assignment,
    isActive: () => controller.isActive,
    fence: () => controller.fence,
  };

  // Health checks and metrics.
  const logins = healthAddress && controllerAccess(stateFiles, config, secret, brokers);
  const health = controllerHealth(platform, {
    listener: logins && { address: healthAddress, access: logins.access },
    active,
    controller,
    heartbeats,
    presence,
    election,
    operator,
    certificates,
    otlp,
    clusterId,
  });

  const superseded = Promise.withResolvers<string>();
  // These start from the top and stop from the bottom.
  const components = inOrder(
    health,
    certificates,
    presence,
    operator,
    election,
    { stop: () => connections.close() },
    lock,
    logins,
    controller,
    whileActive(platform, active, onActive),
    controllerTopics,
    polling(clock, brokers.pollIntervalMs(), () => {
      if (controller.problem !== null) heartbeats.announceProblems();
    }),
    polling(clock, brokers.pollIntervalMs(), async () => {
      // An active controller watches the brokers itself.
      if (!controller.isActive) await brokers.observe().catch(ignoreDiskError);
      await presence.restore().catch((error) => {
        if (error instanceof UnknownFormatError) superseded.resolve(error.message);
        else ignoreDiskError(error);
      });
    }),
    { stop: health.stopping },
  );
  await components.start();
  return {
    name,
    healthPort: health.port,
    superseded: superseded.promise,
    get isActive() {
      return controller.isActive;
    },
    stop: () => disk.awaitShutdown(components.stop()),
  };
}

/** Returns the component that runs the work of `onActive` while the controller is active. */
function whileActive(
  { clock, logger }: Platform,
  active: ActiveController,
  onActive: StartControllerOptions["onActive"],
): Component {
  let wasActive = false;
  let work: Component | undefined;
  return inOrder(
    { stop: () => work?.stop() },
    polling(clock, LEASE_POLL_MS, () => {
      if (active.isActive() === wasActive) return;
      wasActive = !wasActive;
      logger.info(wasActive ? "this controller is active" : "this controller is on standby", {
        controller: active.name,
      });
      void work?.stop();
      work = wasActive ? onActive?.(active) : undefined;
    }),
  );
}

interface ControllerHealthOptions extends Pick<StartControllerOptions, "election" | "operator" | "otlp"> {
  readonly listener: { readonly address: HealthAddress; readonly access: HealthAccess } | null;
  readonly active: ActiveController;
  readonly controller: Controller;
  readonly heartbeats: Heartbeats;
  readonly presence: Presence;
  readonly certificates: CertificateWatch;
  readonly clusterId: string;
}

/** Serves metrics and health checks. The checks report a shutdown between the calls of `stopping` and `stop`. */
function controllerHealth(
  { clock, logger }: Platform,
  options: ControllerHealthOptions,
): Component & { readonly port: number | null; stopping(): void } {
  const { listener, active, controller, heartbeats, presence, election, operator, certificates } = options;
  let isStopping = false;
  const healthState = (): ControllerHealthState => ({
    isStopping,
    electionProblem: election?.problem,
    assignmentProblem: controller.problem,
    certificates: certificates.problems(),
    operatorProblems: operator?.problems(),
    unreachedBrokers: active.isActive() ? heartbeats.unreached() : [],
    isActive: active.isActive(),
    violations: [presence.violation, controller.violation].filter((text) => text !== null),
    isPresent: presence.lease.isValid(),
    sinceRenewalMs: presence.lease.sinceRenewalMs(),
    sessionMs: active.config.get("broker.session.timeout.ms"),
  });
  const metricExport = new MetricExport(clock, logger);
  const limitHits = new LimitHits(clock, logger);
  metricExport.add(() => limitHits.metrics(), () => certificates.metrics());
  metricExport.add(() => controllerMetrics(active.isActive(), active.assignment(), active.brokers));
  const server = listener &&
    serveHealth(
      listener.address,
      {
        livez: () => ({ ok: true, reasons: [] }),
        readyz: () => controllerIsReady(healthState()),
        healthz: () => controllerIsHealthy(healthState()),
        details: () => ({
          controller: active.name,
          active: active.isActive(),
          assignmentVersion: active.assignment()?.assignmentVersion ?? null,
          renewedMsAgo: Math.round(presence.lease.sinceRenewalMs()),
        }),
      },
      { access: listener.access, metrics: () => metricExport.metrics(), reportLimit: limitHits.report },
    );
  return {
    port: server?.port ?? null,
    stopping: () => isStopping = true,
    start: () => metricExport.push(options.otlp, options.clusterId, active.name),
    stop: async () => void await Promise.all([server?.close(), metricExport.stop()]),
  };
}
