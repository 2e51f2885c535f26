/** The metrics of the cluster as a whole. Only the active controller reports them, so they can be summed. */

import { gauge, type Metric } from "../../base/observability/metric.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import type { Assignment } from "../membership/assignment.ts";
import { brokerIdByName, brokerName, type BrokerRecord } from "../membership/broker_record.ts";
import { indexOf } from "../membership/partition_index.ts";

/** Returns the metrics of a process that runs for controller. */
export function* controllerMetrics(
  isActive: boolean,
  assignment: Assignment | null,
  brokers: LeaseWatch<BrokerRecord>,
): Iterable<Metric> {
  const kafka = (name: string, help: string, value: number) =>
    gauge(`kafka_controller_kafkacontroller_${name}`, help, value);
  yield kafka("activecontrollercount", "1 on the active controller, otherwise 0.", Number(isActive));
  if (!isActive) return;
  const alive = new Set(
    brokers.observations().filter(({ alive }) => alive).map(({ record }) => brokerName(record.nodeId)),
  );
  const count = new Set(alive.values().map(brokerIdByName)).size;
  yield kafka("activebrokercount", "Brokers with a session.", count);
  yield gauge("kafka_brokers", "Brokers with a session.", count);
  if (assignment === null) return;
  const { partitions, topics = [] } = assignment;
  const index = indexOf(partitions);
  const offline = alive.values().reduce((left, broker) => left - index.countOf(broker), partitions.length);
  const moving = index.moving();
  yield kafka("offlinepartitionscount", "Partitions whose leader has no session.", offline);
  yield kafka("globaltopiccount", "Topics.", topics.length);
  yield kafka("globalpartitioncount", "Partitions.", partitions.length);
  yield gauge("kaas_partitions_moving", "Partitions that are being handed over.", moving.length);
}
