/** Logs a new controller, and logs and exports the brokers' states. Every broker does so, as the controller may die. */

import type { Logger } from "../../base/observability/logger.ts";
import { type Metric, metricBuilders } from "../../base/observability/metric.ts";
import { nodeIdOf } from "../../cluster/membership/broker_record.ts";
import { brokerRows, brokerStates, reportBrokers, stateOfBroker } from "../../cluster/membership/cluster_report.ts";
import type { AssignmentView } from "../partitions/leadership/assignment_view.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";

export class BrokerStates {
  #states = new Map<number, string>();
  #controller: string | null = null;

  constructor(
    private readonly cluster: Pick<Cluster, "registered">,
    private readonly assignment: Pick<AssignmentView, "latest">,
    private readonly logger: Logger,
  ) {}

  /** Logs the changes since the last call. */
  update(): void {
    const { latest } = this.assignment;
    if (latest === null) return;
    if (latest.controller !== (this.#controller ?? latest.controller)) {
      const [controller, former] = [latest.controller, this.#controller!].map(controllerText);
      this.logger.info("the controller has changed", { controller, former, epoch: latest.controllerEpoch });
    }
    this.#controller = latest.controller;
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

function controllerText(name: string): string {
  return nodeIdOf(name) < 0 ? name : `broker ${nodeIdOf(name)}`;
}
