/** Registers a broker on the volume: its session, and the record that other brokers and the operator read. */

import { healthNeedsLogin } from "../cluster/controller/health_access.ts";
import { rebalanceIntervalMs } from "../cluster/membership/balance_policy.ts";
import type { BrokerRegistration } from "../cluster/membership/broker_record.ts";
import { Membership } from "../cluster/membership/membership.ts";
import { awaitRejoin } from "../cluster/membership/rejoin_delay.ts";
import { workerOf } from "../cluster/membership/worker_ids.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { startedWith } from "../config/cluster_settings.ts";
import { dataFoldersOf } from "../config/data_folder_settings.ts";
import { listenerSecurities } from "../config/listener_security.ts";
import type { Authorizer } from "../security/authorization/authorizer.ts";
import type { MachineIdentity, MachineLocks } from "../volume/disk/machine.ts";
import type { Platform } from "../volume/platform.ts";

export interface RegistrationOptions {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly machine: MachineIdentity;
  readonly locks: MachineLocks;
  readonly listeners: BrokerRegistration["listeners"];
  readonly authorizer: Authorizer;
  readonly healthUrl: string | null;
  /** Returns why no partition can be created, or null. */
  noRoom(): string | null;
}

/**
 * Acquires a node id and a session.
 * @throws {NodeIdInUseError} if another broker has the configured node id
 * @throws {DiskError}
 */
export async function registerBroker(
  platform: Platform,
  { config, dataFolder, machine, locks, listeners, authorizer, healthUrl, noRoom }: RegistrationOptions,
): Promise<Membership> {
  const { disk, clock, random, logger } = platform;
  const nodeId = config.get("node.id");
  const delayMs = config.get("broker.rejoin.delay.ms");
  const sessionMs = config.get("broker.session.timeout.ms");
  // The other workers start after the first.
  if (nodeId !== null && workerOf(nodeId) === 0 && delayMs > 0) {
    await awaitRejoin(platform, { dataFolder, machine, nodeId, delayMs, sessionMs });
  }
  return await Membership.join({
    disk,
    clock,
    logger,
    dataFolder,
    dataFolders: dataFoldersOf(config),
    machine,
    locks,
    nodeId,
    rack: config.get("broker.rack"),
    listeners,
    workers: config.workers,
    health: healthUrl,
    noRoom,
    security: securityFeatures(config, authorizer),
    healthNeedsLogin: healthNeedsLogin(config),
    keepsDeletedTopics: config.get("delete.topic.retention.ms") > 0,
    deletesTopics: config.get("delete.topic.enable"),
    settings: startedWith(config),
    rebalanceIntervalMs: rebalanceIntervalMs(config),
    durationMs: sessionMs,
    newIncarnation: () => random.uuid(),
  });
}

/** Returns what the operator needs to tell whether a KafkaUser is enforced. */
function securityFeatures(config: BrokerConfig, authorizer: Authorizer): string[] {
  const logins = listenerSecurities(config).flatMap(({ hasSasl, mechanisms, clientAuth }) =>
    hasSasl || clientAuth === "none" ? mechanisms : "tls"
  );
  return [...new Set(logins.map((name) => name.toLowerCase())), ...authorizer.mode === "enforcing" ? ["acls"] : []];
}
