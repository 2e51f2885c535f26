/** The broker services needed to reach a transaction's participants, on this broker or others. */

import type { Clock } from "../../base/clock.ts";
import type { Session } from "../../cluster/membership/session.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConnections } from "../../network/client/broker_connections.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { Partitions } from "../partitions/partitions.ts";
import type { GroupCoordinators } from "./group_coordinators.ts";
import type { TransactionCoordinators } from "./transaction_coordinators.ts";
import type { VerificationGuards } from "./verification_guards.ts";

/** The dependencies of transaction verification and marker writing. */
export interface TransactionContext {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly connections: Pick<BrokerConnections, "call">;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly groups: GroupCoordinators;
  readonly transactions: TransactionCoordinators;
  readonly verificationGuards: VerificationGuards;
}
