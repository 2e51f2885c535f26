/** Moves the partitions and shards of a stopping broker to the others, while it still serves. */

import { type Clock, finishesWithin, sleep } from "../../../base/clock.ts";
import type { Logger } from "../../../base/observability/logger.ts";
import { LEASE_POLL_MS, type LeaseWatch } from "../../../cluster/lease/lease_watch.ts";
import { brokerName, type BrokerRecord } from "../../../cluster/membership/broker_record.ts";
import type { Membership } from "../../../cluster/membership/membership.ts";
import { brokerIdOf } from "../../../cluster/membership/worker_ids.ts";
import { partitionKey } from "../../../partition_state.ts";
import type { GuardedDisk } from "../../../volume/isolation/guarded_disk.ts";
import type { WalSweeper } from "../wal/wal_sweeper.ts";
import type { AssignmentView } from "./assignment_view.ts";

/** A little more than the longest default heartbeat interval of a group's members, which is 5 s. */
const HEARTBEAT_MS = 6000;
const MEMBERS_POLL_MS = 250;

export interface ControlledShutdownOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly guardedDisk: GuardedDisk;
  readonly membership: Membership;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly assignment: AssignmentView;
  readonly walSweeper: Pick<WalSweeper, "sweepNow">;
}

export class ControlledShutdown {
  constructor(private readonly options: ControlledShutdownOptions) {}

  /** Returns the names of the nodes of other brokers that can take partitions. */
  successors(): string[] {
    const { membership, brokers, assignment } = this.options;
    const alive = brokers.observations().filter(({ alive }) => alive).map(({ record }) => record);
    // Only the assignment shows a drain that an operator has requested.
    const drained = new Set(assignment.latest?.brokers.flatMap(({ id, health }) => health === "draining" ? id : []));
    const draining = alive.filter(({ draining, nodeId }) => draining || drained.has(brokerName(nodeId)));
    const leaving = new Set([membership, ...draining].map((one) => brokerIdOf(one.nodeId)));
    return alive.filter(({ nodeId }) => !leaving.has(brokerIdOf(nodeId))).map(({ holder }) => holder);
  }

  /**
   * After a handover, waits until the members of groups have learned their new coordinators from a heartbeat. librdkafka
   * drops a leave for a coordinator that has gone, and its group would then wait a session timeout.
   */
  async awaitMembers(hasMembers: () => boolean): Promise<void> {
    const { clock } = this.options;
    const deadline = clock.monotonicMs() + HEARTBEAT_MS;
    while (hasMembers() && this.successors().length > 0 && clock.monotonicMs() < deadline) {
      await sleep(clock, MEMBERS_POLL_MS);
    }
  }

  /** Hands everything over to the other brokers, if there are any. Gives up on the drain after `timeoutMs`. */
  async handOver(timeoutMs: number): Promise<void> {
    const { clock, logger, guardedDisk, membership, assignment, walSweeper } = this.options;
    const total = assignment.dutyCount;
    const others = () => this.successors();
    if (others().length === 0 || total === 0 || !await membership.confirm()) return;
    logger.info("draining", { partitions: total, to: others().join(",") });
    const deadline = clock.monotonicMs() + timeoutMs;
    // A drain releases unopened partitions as they are, and their successors may be stopping too.
    if (!guardedDisk.hang) await finishesWithin(clock, timeoutMs / 4, walSweeper.sweepNow());
    await membership.report.drain(true);
    while (
      assignment.dutyCount > 0 && others().length > 0 && await membership.confirm() &&
      clock.monotonicMs() < deadline
    ) {
      // Few partitions move at a time, so hung ones would hold up the rest.
      if (guardedDisk.hang) break;
      await finishesWithin(clock, LEASE_POLL_MS, assignment.nextChange());
    }
    const left = assignment.duties();
    if (left.length === 0) return logger.info("drained", { partitions: total });
    if (others().length === 0) return logger.info("no other broker left to take over", { partitions: left.length });
    logger.warn("drain incomplete; closing the remaining partitions", {
      partitions: left.length,
      of: total,
      // Handovers that started but did not finish. The other partitions were queued behind them.
      stuck: left.filter(({ moveTo }) => moveTo !== undefined).map(partitionKey).join(),
    });
  }
}
