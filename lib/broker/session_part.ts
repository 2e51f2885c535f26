/** The first part of a broker: its session on the volume and its view of the cluster. */
import { inOrder, type Part } from "../base/lifecycle.ts";
import { type VolumeView, watchBrokers } from "../cluster/controller/create_controller.ts";
import { healthNeedsLogin } from "../cluster/controller/health_access.ts";
import type { Assignment } from "../cluster/membership/assignment.ts";
import { AssignmentFile } from "../cluster/membership/assignment_file.ts";
import type { BrokerRecord } from "../cluster/membership/broker_record.ts";
import type { LeaseWatch } from "../cluster/lease/lease_watch.ts";
import { Membership } from "../cluster/membership/membership.ts";
import { listenerSecurities } from "../config/listener_security.ts";
import type { BrokerConnections } from "../network/client/broker_connections.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import { AssignmentView } from "./partitions/assignment_view.ts";
import { ClusterView } from "./partitions/cluster_view.ts";
import { JsonFile } from "../volume/disk/json_file.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import { Heartbeats } from "../cluster/membership/heartbeats.ts";
import { finishesWithin } from "../base/clock.ts";

/** How long a stopping broker waits for its last heartbeats to arrive. */
const FAREWELL_MS = 100;

/** The session and the cluster view. `stop` ends the session. */
export interface SessionPart extends Part {
  readonly membership: Membership;
  readonly volume: VolumeView;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly assignment: AssignmentView;
  readonly assignmentFile: JsonFile<Assignment>;
  readonly heartbeats: Heartbeats;
  readonly cluster: ClusterView;
  readonly links: Pick<BrokerConnections, "call" | "close">;
}

/**
 * Acquires a node id and a session.
 * @throws {NodeIdInUseError} if another broker has the configured node id
 * @throws {DiskError}
 */
export async function sessionPart(options: ClusterNodeOptions): Promise<SessionPart> {
  const { disk, clock, random, logger, config, dataFolder, machine, locks, listeners } = options;
  const durationMs = config.get("broker.session.timeout.ms");
  const membership = await Membership.join({
    disk,
    clock,
    logger,
    dataFolder,
    machine,
    locks,
    nodeId: config.get("node.id"),
    preferredNodeId: ordinalOf(machine.host),
    rack: config.get("broker.rack"),
    listeners,
    workers: config.workers,
    health: options.health,
    security: securityFeatures(options),
    healthNeedsLogin: healthNeedsLogin(config),
    keepsDeletedTopics: config.get("delete.topic.retention.ms") > 0,
    deletesTopics: config.get("delete.topic.enable"),
    durationMs,
    newIncarnation: () => random.uuid(),
  });
  const { nodeId } = membership;
  const volume = { disk, clock, dataFolder, machine, locks, nodeId, durationMs };
  const brokers = watchBrokers(volume);
  const file = new AssignmentFile(disk, `${dataFolder}/__cluster`);
  // The previous leaders. A damaged file is ignored here; the controller reports it.
  const before = (await file.read().catch(ignoreDiskError))?.value ?? null;
  const assignment = new AssignmentView(membership.name, before);
  const cluster = new ClusterView(nodeId, brokers, assignment, membership, clock);
  const links = options.connect(cluster, brokers);
  // Responses keep their order, so on shared connections a heartbeat would wait for a marker's sync.
  const heartbeatLinks = options.connect(cluster, brokers);
  const heartbeats = new Heartbeats({ clock, links: heartbeatLinks, brokers, membership });
  const { stop } = inOrder(
    { stop: () => heartbeatLinks.close() },
    { stop: async () => void await finishesWithin(clock, FAREWELL_MS, heartbeats.settled()) },
    { stop: () => membership.leave() },
    { stop: () => links.close() },
  );
  return { membership, volume, brokers, assignment, assignmentFile: file, heartbeats, cluster, links, stop };
}

/** Returns the StatefulSet ordinal at the end of a host name (`kaas-2`), or null. */
function ordinalOf(hostname: string): number | null {
  const ordinal = /-(\d{1,4})$/.exec(hostname);
  return ordinal === null ? null : Number(ordinal[1]);
}

/** Returns what the operator needs to tell whether a KafkaUser is enforced. */
function securityFeatures({ config, authorizer }: ClusterNodeOptions): string[] {
  const logins = listenerSecurities(config).flatMap(({ hasSasl, mechanisms, clientAuth }) =>
    hasSasl || clientAuth === "none" ? mechanisms : "tls"
  );
  return [...new Set(logins.map((name) => name.toLowerCase())), ...authorizer.mode === "enforcing" ? ["acls"] : []];
}
