/** Logs and exports the state of each broker. Every broker does so, because the controller itself may die. */

import type { Logger } from "../../base/observability/logger.ts";
import { type Metric, metricBuilders } from "../../base/observability/metric.ts";
import { brokerRows, brokerStates, reportBrokers, stateOfBroker } from "../../cluster/membership/cluster_report.ts";
import type { AssignmentView } from "../partitions/assignment_view.ts";
import type { Cluster } from "../partitions/cluster_view.ts";

export class BrokerStates {
  #states = new Map<number, string>();

  constructor(
    private readonly cluster: Pick<Cluster, "registered">,
    private readonly assignment: Pick<AssignmentView, "latest">,
    private readonly logger: Logger,
  ) {}

  /** Logs the changes since the last call. */
  update(): void {
    const { latest } = this.assignment;
    if (latest === null) return;
    const before = this.#states;
    const rows = brokerRows(reportBrokers(this.cluster.registered(), latest));
    this.#states = new Map(rows.map((row) => [row.nodeId, stateOfBroker(row)]));
    for (const [broker, state] of this.#states) {
      if (state !== (before.get(broker) ?? state)) this.logger.info(`broker is ${state}`, { broker });
    }
  }

  *metrics(): Iterable<Metric> {
    const states = [...this.#states.values()];
    yield metricBuilders(brokerStates, (state) => ({ state }))
      .gauge("kaas_brokers", "Brokers of the cluster.", (state) => states.filter((one) => one === state).length);
  }
}
