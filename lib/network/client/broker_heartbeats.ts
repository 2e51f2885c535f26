/**
 * Inter-broker heartbeats, which announce a change on the volume. The receiver reads it now instead of at its next
 * poll.
 *
 * The volume is the only source of truth. A heartbeat is sent after the change is durable. A lost one delays the
 * receiver until its next poll, and a spurious one costs one extra check.
 */
import { brokerHeartbeatRequest, brokerHeartbeatResponse } from "../../protocol/messages/broker_heartbeat.ts";
import type { BrokerConnections } from "./broker_connections.ts";

const HEARTBEAT_VERSION = 0;

export interface BrokerHeartbeatsOptions {
  readonly links: Pick<BrokerConnections, "call">;
  /** This process's identity. The node id is negative if it is not a broker. */
  readonly sender: { readonly nodeId: number; readonly brokerEpoch: number; readonly assignmentVersion: number };
}

/** Sends and receives heartbeats. */
export class BrokerHeartbeats {
  /** Called for each heartbeat received, with the assignment version that its sender knows. */
  onHeartbeat: (assignmentVersion: number) => void = () => {};
  /** Brokers with a heartbeat in flight, and the version to send next, if any. */
  readonly #waiting = new Map<number, number | null>();

  constructor(private readonly options: BrokerHeartbeatsOptions) {}

  /** Notifies another broker of a new assignment, or of a change in this broker's lease. */
  send(nodeId: number, assignmentVersion = this.options.sender.assignmentVersion): void {
    if (nodeId < 0 || nodeId === this.options.sender.nodeId) return;
    if (this.#waiting.has(nodeId)) return void this.#waiting.set(nodeId, assignmentVersion);
    this.#waiting.set(nodeId, null);
    void this.#send(nodeId, assignmentVersion).finally(() => {
      const next = this.#waiting.get(nodeId) ?? null;
      this.#waiting.delete(nodeId);
      if (next !== null) this.send(nodeId, next);
    });
  }

  /** Handles a heartbeat. Returns whether this broker has caught up with the sender's assignment version. */
  received({ currentMetadataOffset: assignmentVersion }: { readonly currentMetadataOffset: number }): boolean {
    this.onHeartbeat(assignmentVersion);
    return this.options.sender.assignmentVersion >= assignmentVersion;
  }

  async #send(nodeId: number, assignmentVersion: number): Promise<void> {
    const { links, sender } = this.options;
    await links.call(nodeId, brokerHeartbeatRequest, brokerHeartbeatResponse, HEARTBEAT_VERSION, {
      brokerId: sender.nodeId,
      brokerEpoch: sender.brokerEpoch,
      currentMetadataOffset: assignmentVersion,
      wantFence: false,
      wantShutDown: false,
    });
  }
}
