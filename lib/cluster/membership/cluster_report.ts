/**
 * What a broker knows about its cluster and Kafka's protocol has no field for. `kaas admin` asks for it with
 * DescribeConfigs, as the broker setting {@link REPORT_KEY}. No client sees it unless it asks by that name.
 */

import type { Assignment } from "./assignment.ts";
import { brokerName, type BrokerRecord, nodeIdOf } from "./broker_record.ts";

export const REPORT_KEY = "kaas.cluster.report";

/** A broker or worker that the cluster knows, alive or not. */
export interface ReportedBroker {
  readonly nodeId: number;
  readonly state: "alive" | "silent" | "left";
  readonly draining: boolean;
  readonly brokerEpoch: number;
  readonly partitions: number;
  readonly coordinators: number;
  readonly host: string;
  readonly addresses: readonly string[];
  /** URL of its health endpoint. */
  readonly health: string | null;
}

/** One entry of the answer, sent as JSON. There are many, since a value holds 32 KiB at most. */
export interface ReportEntry {
  readonly assignment?: Pick<Assignment, "controller" | "controllerEpoch" | "assignmentVersion">;
  readonly broker?: ReportedBroker;
  /** A manually chosen leader. */
  readonly chosen?: { readonly topic: string; readonly partition: number; readonly nodeId: number };
}

/** Returns the report, with the brokers in the order of their node ids. */
export function clusterReport(
  assignment: Assignment | null,
  observations: readonly { readonly record: BrokerRecord; readonly alive: boolean }[],
): ReportEntry[] {
  if (assignment === null) return [];
  const { controller, controllerEpoch, assignmentVersion, brokers, partitions } = assignment;
  const draining = new Set(brokers.filter(({ health }) => health === "draining").map(({ id }) => nodeIdOf(id)));
  return [
    { assignment: { controller, controllerEpoch, assignmentVersion } },
    ...observations.toSorted((a, b) => a.record.nodeId - b.record.nodeId).map(({ record, alive }) => (
      { broker: reportBroker(record, assignment, { alive, draining: draining.has(record.nodeId) }) }
    )),
    ...partitions.flatMap(({ topic, partition, preferred }) =>
      preferred === undefined ? [] : { chosen: { topic, partition, nodeId: nodeIdOf(preferred) } }
    ),
  ];
}

/** Describes a broker from its record and from what others have observed or requested. */
export function reportBroker(
  record: BrokerRecord,
  assignment: Assignment | null,
  { alive, draining }: { readonly alive: boolean; readonly draining: boolean },
): ReportedBroker {
  const name = brokerName(record.nodeId);
  const led = (entries: Assignment["partitions"] = []) => entries.filter(({ broker }) => broker === name).length;
  return {
    nodeId: record.nodeId,
    state: record.released ? "left" : alive ? "alive" : "silent",
    draining: record.draining || draining,
    brokerEpoch: record.epoch,
    host: record.process.host,
    addresses: record.listeners.map(({ name, host, port }) => `${name}://${host}:${port}`),
    partitions: led(assignment?.partitions),
    coordinators: led(assignment?.coordinators),
    health: record.health ?? null,
  };
}
