/**
 * A dedicated controller process. Brokers do not campaign while one is alive. Of several, one is active and the others
 * stand by.
 */
import { type Clock, systemClock, systemRandom } from "../../base/clock.ts";
import { inOrder, type Part, polling } from "../../base/lifecycle.ts";
import { type ControllerHealthState, controllerIsHealthy, controllerIsReady } from "../../base/observability/health.ts";
import { type HealthAccess, type HealthAddress, serveHealth } from "../../base/observability/health_server.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { MetricExport } from "../../base/observability/metric_export.ts";
import type { OtlpSettings } from "../../base/observability/otlp/otlp_settings.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { BrokerConnections } from "../../network/client/broker_connections.ts";
import { ClusterSecret } from "../../security/authentication/cluster_secret.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { machineIdentity } from "../../volume/disk/machine.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import { ChangeLock } from "../../volume/state/change_lock.ts";
import type { Assignment } from "../membership/assignment.ts";
import { type BrokerRecord, listenerForBrokers } from "../membership/broker_record.ts";
import { LEASE_POLL_MS, type LeaseWatch } from "../lease/lease_watch.ts";
import { Topics } from "../topics/topic_registry.ts";
import { FolderTopicStore } from "../topics/topic_store.ts";
import type { Controller } from "./controller.ts";
import { controllerMetrics } from "./controller_metrics.ts";
import { ControllerTopics } from "./controller_topics.ts";
import { createController, type Election, type VolumeView, watchBrokers } from "./create_controller.ts";
import { controllerAccess } from "./health_access.ts";
import { openVolume } from "./open_volume.ts";
import { acquirePresence, type Presence } from "./presence.ts";
import { accessVolume } from "../../volume/isolation/volume_access.ts";
import { Heartbeats } from "../membership/heartbeats.ts";
import type { Replacer } from "../../volume/disk/json_file.ts";

/** The state available to work that runs while the controller is active. */
export interface ActiveController {
  readonly name: string;
  readonly dataFolder: string;
  readonly config: BrokerConfig;
  readonly lock: ChangeLock;
  readonly topics: Topics;
  readonly brokers: LeaseWatch<BrokerRecord>;
  /** Returns the fence of the current term. @throws {DiskError} between terms */
  fence(): Replacer;
  /** Returns the latest assignment it wrote, or null. */
  assignment(): Assignment | null;
  /** Must be checked before each action that only the active controller may take. */
  isActive(): boolean;
}

export interface StartControllerOptions {
  /** An election to win before taking the volume's lease. */
  readonly election?: Election & Part & { readonly problem: string | null };
  /** Runs beside the controller, also on standby. Its problems make the process unhealthy. */
  readonly operator?: Part & { problems(): string[] };
  /** Address of the health listener, or null for none. */
  readonly healthAddress?: HealthAddress | null;
  /** Where to push metrics; null for nowhere. */
  readonly otlp?: OtlpSettings | null;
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
  { election, operator, onActive, otlp, healthAddress = null, threadModule = null }: StartControllerOptions = {},
): Promise<RunningController> {
  const [clock, random] = [systemClock, systemRandom];
  const { disk, locks } = await accessVolume({ disk: realDisk, clock, logger, config }, threadModule);
  const machine = machineIdentity();
  const { dataFolder, clusterId, folders } = await openVolume({ disk, clock, random, logger, config });
  const durationMs = config.get("broker.session.timeout.ms");
  const name = `controller-${machine.host}-${random.uuid().slice(0, 8)}`;
  const view: VolumeView = { disk, clock, dataFolder, machine, locks, nodeId: null, durationMs };
  const brokers = watchBrokers(view);
  const presence = await acquirePresence(view, random, name);
  const lock = new ChangeLock({ disk, clock, random, logger, dataFolder, holder: name, expiryMs: durationMs });
  // Only the brokers know how long deleted topics are kept.
  const store = new FolderTopicStore({ ...view, random, logger, folders, lock, retentionMs: () => Infinity });
  const changes: ControllerTopics = new ControllerTopics({
    clock,
    brokers,
    controller: () => controller,
    exists: ({ topicId }) => topics.getById(topicId) !== undefined,
  });
  const topics = await Topics.load({
    store,
    clock,
    config,
    random,
    logger,
    closedEverywhere: (topic) => changes.closedEverywhere(topic),
  });
  topics.subscribe(changes);
  const secret = new ClusterSecret({ disk, clock, logger, lock, dataFolder });
  const links = new BrokerConnections({
    clock,
    logger,
    clientId: name,
    addressOf: (id) => listenerForBrokers(brokers.observations().find(({ record }) => record.nodeId === id)?.record),
    logIn: (exchange, certificate) => secret.logIn(exchange, certificate),
  });
  const heartbeats = new Heartbeats({ clock, links, brokers });
  const controller: Controller = createController({
    ...view,
    random,
    logger,
    holder: name,
    address: "",
    brokers,
    topics,
    folders,
    election,
    heartbeats,
    onAssigned: (assignment) => changes.assigned(assignment),
    // Brokers campaign once the presence lease has expired.
    shouldYield: () => presence.lease.confirm() === false,
  });
  await brokers.observe();
  const active: ActiveController = {
    ...{ name, dataFolder, config, lock, topics, brokers },
    assignment: () => changes.assignment,
    isActive: () => controller.isActive,
    fence: () => controller.fence,
  };
  const logins = healthAddress && controllerAccess({ disk, clock, logger, lock, dataFolder, config, secret }, brokers);
  const health = healthPart(logins && { ...healthAddress, access: logins.access }, active, presence, {
    election,
    operator,
    otlp,
    clusterId,
    logger,
  });
  const parts = inOrder(
    health,
    presence,
    ...[operator, election].filter((part) => part !== undefined),
    { stop: () => links.close() },
    lock,
    ...logins ? [logins] : [],
    controller,
    activeDuty(clock, logger, active, onActive),
    changes,
    polling(clock, brokers.pollIntervalMs(), async () => {
      // An active controller watches the brokers itself.
      if (!controller.isActive) await brokers.observe().catch(ignoreDiskError);
      await presence.restore().catch(ignoreDiskError);
    }),
    { stop: health.stopping },
  );
  await parts.start();
  return {
    name,
    healthPort: health.port,
    get isActive() {
      return controller.isActive;
    },
    stop: () => disk.awaitShutdown(parts.stop()),
  };
}

/** Returns the part that runs the work of `onActive` while the controller is active. */
function activeDuty(
  clock: Clock,
  logger: Logger,
  active: ActiveController,
  onActive: StartControllerOptions["onActive"],
): Part {
  let wasActive = false;
  let duty: Part | undefined;
  return inOrder(
    { stop: () => duty?.stop() },
    polling(clock, LEASE_POLL_MS, () => {
      if (active.isActive() === wasActive) return;
      wasActive = !wasActive;
      logger.info(wasActive ? "this controller is active" : "this controller stands by", { controller: active.name });
      void duty?.stop();
      duty = wasActive ? onActive?.(active) : undefined;
    }),
  );
}

/** Serves metrics and health checks. These report a shutdown from the call of `stopping` until the part is stopped. */
function healthPart(
  address: HealthAddress & { readonly access: HealthAccess } | null,
  active: ActiveController,
  presence: Presence,
  { election, operator, otlp, clusterId, logger }: StartControllerOptions & { clusterId: string; logger: Logger },
): Part & { readonly port: number | null; stopping(): void } {
  let isStopping = false;
  const healthState = (): ControllerHealthState => ({
    isStopping,
    electionProblem: election?.problem,
    operatorProblems: operator?.problems(),
    isActive: active.isActive(),
    isPresent: presence.lease.isValid(),
    sinceRenewalMs: presence.lease.sinceRenewalMs(),
    sessionMs: active.config.get("broker.session.timeout.ms"),
  });
  const exported = new MetricExport(systemClock, logger);
  exported.add(() => controllerMetrics(active.isActive(), active.assignment(), active.brokers));
  const server = address === null ? null : serveHealth(address, {
    livez: () => ({ ok: true, reasons: [] }),
    readyz: () => controllerIsReady(healthState()),
    healthz: () => controllerIsHealthy(healthState()),
    details: () => ({
      controller: active.name,
      active: active.isActive(),
      assignmentVersion: active.assignment()?.assignmentVersion ?? null,
      renewedMsAgo: Math.round(presence.lease.sinceRenewalMs()),
    }),
  }, { access: address.access, metrics: () => exported.metrics() });
  return {
    port: server?.port ?? null,
    stopping: () => isStopping = true,
    start: () => exported.push(otlp, clusterId, active.name),
    stop: async () => void await Promise.all([server?.close(), exported.stop()]),
  };
}
