/**
 * What a broker knows about its cluster and Kafka's protocol has no field for. `kaas admin` asks for it with
 * DescribeConfigs, as the broker setting {@link REPORT_KEY}. No client sees it unless it asks by that name.
 */

import { formatAddress } from "../../base/ip_address.ts";
import type { Assignment } from "./assignment.ts";
import { brokerName, type BrokerRecord, nodeIdOf } from "./broker_record.ts";
import { indexOf } from "./partition_index.ts";
import { byBroker } from "./worker_ids.ts";

export const REPORT_KEY = "kaas.cluster.report";

/** A broker or worker that the cluster knows, alive or not. */
export interface ReportedBroker {
  readonly nodeId: number;
  readonly state: "up" | "down" | "stopped";
  readonly draining: boolean;
  /** Set while the broker hands its partitions over in order to stop. It is `draining` then, with or without an order. */
  readonly isStopping?: true;
  readonly brokerEpoch: number;
  readonly partitions: number;
  readonly coordinators: number;
  readonly host: string;
  readonly addresses: readonly string[];
  /** URL of the broker's health endpoint. */
  readonly health: string | null;
}

/** One entry of the answer, sent as JSON. There are many, since a value holds 32 KiB at most. */
export interface ReportEntry {
  readonly assignment?: Pick<Assignment, "controller" | "controllerEpoch" | "assignmentVersion">;
  readonly broker?: ReportedBroker;
  /** A manually chosen leader. */
  readonly chosen?: { readonly topic: string; readonly partition: number; readonly nodeId: number };
}

/** A broker's record, and whether its session is being renewed. */
export interface ObservedBroker {
  readonly record: BrokerRecord;
  readonly alive: boolean;
}

/** Returns the report, with the brokers in the order of their node ids. */
export function clusterReport(
  assignment: Assignment | null,
  observations: readonly ObservedBroker[],
): ReportEntry[] {
  if (assignment === null) return [];
  const { controller, controllerEpoch, assignmentVersion, partitions } = assignment;
  return [
    { assignment: { controller, controllerEpoch, assignmentVersion } },
    ...reportBrokers(observations, assignment).map((broker) => ({ broker })),
    ...partitions.flatMap(({ topic, partition, preferred }) =>
      preferred === undefined ? [] : { chosen: { topic, partition, nodeId: nodeIdOf(preferred) } }
    ),
  ];
}

/**
 * Describes the brokers and their workers, in the order of their node ids.
 * @param isDraining whether a drain is ordered. By default, the assignment tells
 */
export function reportBrokers(
  observations: readonly ObservedBroker[],
  assignment: Assignment | null,
  isDraining?: (nodeId: number) => boolean,
): ReportedBroker[] {
  // The assignment also calls a broker that stops "draining", and may do so for a moment after its end.
  const isAssignedDraining = ({ nodeId, draining: isStopping }: BrokerRecord): boolean =>
    assignment?.brokers.some(({ id, health, drained }) =>
      id === brokerName(nodeId) && (drained || health === "draining" && !isStopping)
    ) === true;
  return observations
    .map(({ record, alive }) =>
      reportBroker(record, assignment, { alive, draining: isDraining?.(record.nodeId) ?? isAssignedDraining(record) })
    )
    .sort((a, b) => a.nodeId - b.nodeId);
}

function reportBroker(
  record: BrokerRecord,
  assignment: Assignment | null,
  { alive, draining }: { readonly alive: boolean; readonly draining: boolean },
): ReportedBroker {
  const name = brokerName(record.nodeId);
  const led = (entries: Assignment["partitions"] = []) => indexOf(entries).countOf(name);
  // A broker drains itself to shut down. That ends with its session.
  const isStopping = record.draining && alive && !record.released;
  return {
    nodeId: record.nodeId,
    state: record.released ? "stopped" : alive ? "up" : "down",
    draining: draining || isStopping,
    ...isStopping && { isStopping },
    brokerEpoch: record.epoch,
    host: record.process.host,
    addresses: record.listeners.map((listener) => `${listener.name}://${formatAddress(listener)}`),
    partitions: led(assignment?.partitions),
    coordinators: led(assignment?.coordinators),
    health: record.health ?? null,
  };
}

type KaasOnly = "draining" | "brokerEpoch" | "coordinators";

export type BrokerRow = Omit<ReportedBroker, KaasOnly> & { readonly [Key in KaasOnly]: ReportedBroker[Key] | null };

/** Returns one row for each broker, given the rows of all workers in the order of their node ids. */
export function brokerRows(nodes: readonly BrokerRow[]): (BrokerRow & { readonly workers?: readonly BrokerRow[] })[] {
  return Array.from(byBroker(nodes), ([nodeId, workers]) => {
    const [first] = workers;
    if (workers.length === 1) return first;
    const sum = (name: "partitions" | "coordinators") => workers.reduce((sum, one) => sum + (one[name] ?? 0), 0);
    return {
      ...first,
      nodeId,
      state: workers.some(({ state }) => state === "up") ? "up" : first.state,
      partitions: sum("partitions"),
      coordinators: first.coordinators === null ? null : sum("coordinators"),
      workers,
    };
  });
}

/** What commands, the console, metrics and logs call a broker. A `down` broker has ended without a clean shutdown. */
export const brokerStates = ["up", "draining", "drained", "stopped", "down"] as const;

export function stateOfBroker(
  { state, draining, isStopping, partitions, coordinators }: BrokerRow,
): (typeof brokerStates)[number] {
  if (state !== "up" || !draining) return state;
  return isStopping || partitions + (coordinators ?? 0) > 0 ? "draining" : "drained";
}
