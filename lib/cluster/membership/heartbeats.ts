/**
 * Heartbeats announce a cluster's changes, so that nobody has to poll the volume for them.
 *
 * - The controller sends its assignment version to every broker several times a second, while it can read the volume.
 *   A broker that hears it watches no leases, and reads the assignment only when there is a new one.
 * - A broker sends its record to the controller when the record changes, and to anybody in a response.
 *
 * The volume stays the source of truth. A heartbeat renews no session and assigns nothing, and every record is also
 * written with the next renewal. Where heartbeats do not get through, both sides poll.
 */

import type { Clock } from "../../base/clock.ts";
import type { BrokerConnections } from "../../network/client/broker_connections.ts";
import { brokerHeartbeatRequest, brokerHeartbeatResponse } from "../../protocol/messages/broker_heartbeat.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { StateChangeNotifier } from "../../volume/state/state_file.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import { type BrokerRecord, parseBrokerRecord } from "./broker_record.ts";
import type { Membership } from "./membership.ts";
import { brokerIdOf } from "./worker_ids.ts";

const HEARTBEAT_VERSION = 0;
const INTERVAL_MS = 250;
/** After this many intervals without a heartbeat or a response, a process falls back on the volume. */
const SILENT_INTERVALS = 3;
/** The controller reads the leases this often for their renewals, and at most this often for a silent broker. */
const READ_MS = { usual: 500, shortest: 20 };
/** The pause between two attempts to reach a session that has never answered. */
const FIRST_CONTACT_MS = 2000;

type Heartbeat = ValueOf<typeof brokerHeartbeatRequest>;

/** What a heartbeat announces. */
type Update = Partial<Pick<Heartbeat, "currentMetadataOffset" | "controllerState" | "stateChanged">> & {
  readonly hasRecord?: true;
};

const ControllerState = { ACTIVE: 1, RESIGNED: 2 } as const;

interface Peer {
  /** The exchange in flight, with those that are queued behind it. */
  sending: Promise<void> | null;
  queued: Update | null;
  /** When the last heartbeat was sent. */
  sentMs?: number;
  /** When the oldest heartbeat without a response was sent; -Infinity after a failure. */
  unansweredSinceMs: number;
  /** The session that has last answered, and when. */
  answered?: { readonly epoch: number; readonly atMs: number };
  /** Set while its address refuses connections. */
  refusal?: Refusal;
  /** When the first heartbeat since the last response was sent, and to which session. */
  awaited?: { readonly epoch: number | undefined; readonly sinceMs: number };
}

/**
 * A firewall on this machine refuses connections just as a dead broker's machine does. So a refusal is `witnessed` when a
 * third broker answers right after it, and `confirmed` when the next attempt is refused too.
 */
interface Refusal {
  readonly sinceMs: number;
  state: "unconfirmed" | "witnessed" | "confirmed";
}

export interface HeartbeatsOptions {
  readonly clock: Clock;
  readonly connections: Pick<BrokerConnections, "call" | "wasRefused">;
  readonly brokers: LeaseWatch<BrokerRecord>;
  /** Absent in a dedicated controller, which has no listener and learns everything from responses. */
  readonly membership?: Pick<Membership, "nodeId" | "record" | "isValid">;
  /** Returns the problems of a dedicated controller, which brokers report on its behalf. */
  problems?(): readonly string[];
}

/** Sends and receives the heartbeats of one process. */
export class Heartbeats implements StateChangeNotifier {
  /** Called with the assignment version of each heartbeat from the controller. */
  readonly assignmentListeners = new Set<(version: number) => void>();
  /** Called when the record of a broker has changed, or its address is confirmed to refuse connections. */
  readonly recordListeners = new Set<() => void>();
  readonly stateListeners = new Set<() => void>();
  /** When each live node last sent a heartbeat here, in monotonic ms. */
  readonly heardAtMs = new Map<number, number>();

  readonly #peers = new Map<number, Peer>();
  #hearsControllerUntilMs = -Infinity;
  #heardControllerId = -1;
  #reported = { problems: [] as readonly string[], untilMs: -Infinity };
  #announced = { version: 0, atMs: -Infinity };
  #readAtMs = -Infinity;

  constructor(private readonly options: HeartbeatsOptions) {}

  /** Whether another process has recently shown that it is a working controller. */
  get hearsController(): boolean {
    return this.options.clock.monotonicMs() < this.#hearsControllerUntilMs;
  }

  /** The problems that a dedicated controller has recently reported. */
  get controllerProblems(): readonly string[] {
    return this.options.clock.monotonicMs() < this.#reported.untilMs ? this.#reported.problems : [];
  }

  /** For the controller: brings the brokers' records and renewals up to date. @throws {DiskError} */
  async observe(): Promise<void> {
    const { clock, brokers, membership } = this.options;
    const isAnySilent = this.#others().some((record) => this.#isSilent(record));
    if (!this.#isDue(this.#readAtMs, isAnySilent ? READ_MS.shortest : READ_MS.usual)) return;
    this.#readAtMs = clock.monotonicMs();
    await brokers.observe().catch((error) => {
      this.#readAtMs = -Infinity;
      throw error;
    });
    const own = membership?.record;
    if (own) brokers.hear(own);
  }

  /** For the controller, after each successful round. */
  announceAssignment(version: number): void {
    const { clock, membership } = this.options;
    if (membership && version === this.#announced.version && !this.#isDue(this.#announced.atMs, INTERVAL_MS)) return;
    this.#announced = { version, atMs: clock.monotonicMs() };
    this.#broadcast({ controllerState: ControllerState.ACTIVE, currentMetadataOffset: version });
  }

  /** For the controller, when its term has ended. */
  announceResignation(): void {
    this.#broadcast({ controllerState: ControllerState.RESIGNED });
  }

  /** For a dedicated controller whose rounds fail, and which therefore announces no assignment. */
  announceProblems(): void {
    this.#broadcast({});
  }

  announceStateChange(): void {
    this.#broadcast({ stateChanged: true });
  }

  /** Sends this broker's record to the controller, whose id is -1 unless it is a broker. */
  announceRecord(controllerId: number): void {
    const { nodeId, record } = this.options.membership!;
    this.#hear(record);
    if (controllerId >= 0 && controllerId !== nodeId) this.#send(controllerId, { hasRecord: true });
  }

  /**
   * Returns when a session was last heard of, in monotonic ms, and whether its own machine refuses connections. Undefined
   * if it has never answered: its address may be wrong.
   */
  contactWith({ nodeId, epoch }: BrokerRecord): { readonly lastMs: number; readonly isRefused: boolean } | undefined {
    const { answered, refusal } = this.#peers.get(nodeId) ?? {};
    if (answered?.epoch !== epoch) return undefined;
    const isRefused = refusal !== undefined && (refusal.state === "confirmed" || this.#isSolePeerGone(nodeId, refusal));
    return { lastMs: Math.max(answered.atMs, this.heardAtMs.get(nodeId) ?? 0), isRefused };
  }

  /** Returns whether the last connection to a node was refused, by whichever machine. */
  wasRefusedBy(nodeId: number): boolean {
    return this.#peers.get(nodeId)?.refusal !== undefined;
  }

  /** For the controller: returns the live nodes that have answered no heartbeat for their session timeout. */
  unreached(): number[] {
    const nowMs = this.options.clock.monotonicMs();
    return this.#others().flatMap(({ nodeId, epoch, durationMs, isClosing }) => {
      const awaited = this.#peers.get(nodeId)?.awaited;
      return !isClosing && awaited?.epoch === epoch && nowMs - awaited.sinceMs >= durationMs ? nodeId : [];
    });
  }

  /**
   * Probes the controller if its heartbeat is overdue. Also probes each worker of that broker until its session has
   * answered: the workers die together, and the next controller can revoke only the sessions that it has reached.
   * @param controllerId -1 unless the controller is a broker
   */
  watchController(controllerId: number): void {
    const { clock, brokers } = this.options;
    const nowMs = clock.monotonicMs();
    for (const record of this.#others().filter(({ nodeId }) => brokerIdOf(nodeId) === controllerId)) {
      const { nodeId } = record;
      const contact = this.contactWith(record);
      const isDue = contact === undefined
        ? this.hearsController && nowMs - (this.#peers.get(nodeId)?.sentMs ?? -Infinity) >= FIRST_CONTACT_MS
        : nodeId === controllerId && nowMs - contact.lastMs > brokers.pollIntervalMs(INTERVAL_MS);
      if (isDue) this.probe(nodeId);
    }
  }

  /** Shows a broker that this process reaches it. */
  probe(nodeId: number): void {
    this.#send(nodeId, {});
  }

  /** Returns whether all other live brokers are known to have applied an assignment, and asks those that are not. */
  async haveApplied(version: number): Promise<boolean> {
    const behind = () => this.#others().filter(({ assignmentVersion }) => assignmentVersion < version);
    for (const { nodeId } of behind()) if (!this.#peers.get(nodeId)?.sending) this.#send(nodeId, {});
    if (behind().some((record) => this.#isSilent(record))) await this.observe().catch(ignoreDiskError);
    return behind().length === 0;
  }

  /** Resolves when the heartbeats so far have been answered or have failed. */
  async settled(): Promise<void> {
    await Promise.all(this.#peers.values().map(({ sending }) => sending));
  }

  /** Handles a heartbeat. */
  answer(heartbeat: Heartbeat): InputOf<typeof brokerHeartbeatResponse> {
    const { clock, membership } = this.options;
    if (this.#others().some(({ nodeId }) => nodeId === heartbeat.brokerId)) {
      this.heardAtMs.set(heartbeat.brokerId, clock.monotonicMs());
    }
    if (heartbeat.controllerState === ControllerState.ACTIVE) {
      this.#hearsControllerUntilMs = clock.monotonicMs() + this.#silenceMs;
      this.#heardControllerId = heartbeat.brokerId;
      for (const listener of this.assignmentListeners) listener(heartbeat.currentMetadataOffset);
    } else if (heartbeat.controllerState === ControllerState.RESIGNED) this.#hearsControllerUntilMs = -Infinity;
    if (heartbeat.controllerState === ControllerState.ACTIVE || heartbeat.problems.length > 0) {
      this.#reported = { problems: heartbeat.problems, untilMs: clock.monotonicMs() + this.#silenceMs };
    }
    if (heartbeat.stateChanged) { for (const listener of this.stateListeners) listener(); }
    this.#hear(decoded(heartbeat.record));
    const { record } = membership!;
    return {
      throttleTimeMs: 0,
      errorCode: 0,
      isCaughtUp: (record?.assignmentVersion ?? 0) >= heartbeat.currentMetadataOffset,
      isFenced: !membership!.isValid(),
      shouldShutDown: false,
      record: encoded(heartbeat.knownRecord === versionOf(record) ? null : record),
    };
  }

  #hear(record: BrokerRecord | null): void {
    const outcome = record === null ? "known" : this.options.brokers.hear(record);
    if (outcome === "new session") this.#readAtMs = -Infinity;
    if (outcome === "known") return;
    for (const listener of this.recordListeners) listener();
  }

  #broadcast(update: Update): void {
    for (const { nodeId } of this.#others()) this.#send(nodeId, update);
  }

  /** At most one heartbeat to each broker is in flight. Updates that come meanwhile are merged into the next. */
  #send(nodeId: number, update: Update): void {
    const peer = this.#peers.get(nodeId) ?? { sending: null, queued: null, unansweredSinceMs: Infinity };
    this.#peers.set(nodeId, peer);
    peer.queued = { ...peer.queued, ...update };
    peer.sending ??= this.#exchange(nodeId, peer);
  }

  async #exchange(nodeId: number, peer: Peer): Promise<void> {
    const { clock, connections, membership } = this.options;
    while (peer.queued !== null) {
      const { hasRecord, ...update } = peer.queued;
      peer.queued = null;
      peer.sentMs = clock.monotonicMs();
      peer.unansweredSinceMs = Math.min(peer.unansweredSinceMs, peer.sentMs);
      const known = this.#others().find((record) => record.nodeId === nodeId);
      if (peer.awaited?.epoch !== known?.epoch) peer.awaited = { epoch: known?.epoch, sinceMs: peer.sentMs };
      const wasWitnessed = peer.refusal?.state === "witnessed";
      const response = await connections.call(
        nodeId,
        brokerHeartbeatRequest,
        brokerHeartbeatResponse,
        HEARTBEAT_VERSION,
        {
          brokerId: membership?.nodeId ?? -1,
          currentMetadataOffset: 0,
          wantFence: false,
          wantShutDown: false,
          knownRecord: versionOf(known),
          record: encoded(hasRecord && membership?.record),
          problems: this.options.problems?.() ?? [],
          ...update,
        },
      );
      const record = response && decoded(response.record);
      // A wrong address can lead to another broker.
      const isAnswered = response?.errorCode === 0 && (record?.nodeId ?? nodeId) === nodeId;
      peer.unansweredSinceMs = isAnswered ? Infinity : -Infinity;
      const epoch = (record ?? known)?.epoch;
      if (isAnswered && epoch !== undefined) peer.answered = { epoch, atMs: clock.monotonicMs() };
      if (isAnswered) {
        peer.awaited = undefined;
        this.#witnessRefusals(nodeId, peer.sentMs);
      }
      if (response !== null || !connections.wasRefused(nodeId)) peer.refusal = undefined;
      else if (peer.answered) this.#noteRefusal(nodeId, peer, wasWitnessed);
      this.#hear(record);
    }
    peer.sending = null;
  }

  #noteRefusal(nodeId: number, peer: Peer, wasWitnessed: boolean): void {
    if (peer.refusal === undefined) {
      peer.refusal = { sinceMs: this.options.clock.monotonicMs(), state: "unconfirmed" };
      if (nodeId === this.#heardControllerId) this.#hearsControllerUntilMs = -Infinity;
      for (const witness of this.#witnessesFor(nodeId)) this.probe(witness);
    } else if (wasWitnessed) {
      peer.refusal.state = "confirmed";
      for (const listener of this.recordListeners) listener();
    }
  }

  /** Notes that `witness` has answered a heartbeat. One that was sent much later may have met a network that is healing. */
  #witnessRefusals(witness: number, sentMs: number): void {
    for (const [nodeId, { refusal }] of this.#peers) {
      if (refusal?.state !== "unconfirmed") continue;
      const isTimely = sentMs >= refusal.sinceMs && sentMs < refusal.sinceMs + this.#silenceMs;
      if (!isTimely || !this.#witnessesFor(nodeId).includes(witness)) continue;
      refusal.state = "witnessed";
      this.probe(nodeId);
    }
  }

  /** Returns the live nodes that belong neither to this broker nor to that of `nodeId`. */
  #witnessesFor(nodeId: number): number[] {
    const parties = [nodeId, this.options.membership?.nodeId ?? nodeId].map(brokerIdOf);
    return this.#others().map((record) => record.nodeId).filter((id) => !parties.includes(brokerIdOf(id)));
  }

  /** Two brokers have no witness. But if the other were alive, its heartbeats or probes would still arrive here. */
  #isSolePeerGone(nodeId: number, { sinceMs }: Refusal): boolean {
    const { clock, membership } = this.options;
    const brokerId = brokerIdOf(nodeId);
    if (membership === undefined || brokerId === brokerIdOf(membership.nodeId)) return false;
    const isSilent = (this.heardAtMs.get(brokerId) ?? 0) <= sinceMs && clock.monotonicMs() - sinceMs >= this.#silenceMs;
    return isSilent && this.#witnessesFor(nodeId).length === 0;
  }

  #others(): BrokerRecord[] {
    const { brokers, membership } = this.options;
    return brokers.observations().flatMap(({ record, alive }) =>
      alive && record.nodeId !== membership?.nodeId ? record : []
    );
  }

  #isSilent({ nodeId }: BrokerRecord): boolean {
    const sinceMs = this.#peers.get(nodeId)?.unansweredSinceMs ?? -Infinity;
    return this.options.clock.monotonicMs() - sinceMs > this.#silenceMs;
  }

  get #silenceMs(): number {
    return SILENT_INTERVALS * this.options.brokers.pollIntervalMs(INTERVAL_MS);
  }

  /** Allows for timers that fire early. */
  #isDue(lastMs: number, intervalMs: number): boolean {
    const { clock, brokers } = this.options;
    return clock.monotonicMs() - lastMs >= 0.9 * brokers.pollIntervalMs(intervalMs);
  }
}

function versionOf(record: BrokerRecord | null | undefined): string {
  return record ? `${record.incarnation} ${record.revision}` : "";
}

function encoded(record: BrokerRecord | null | undefined): Uint8Array {
  return new TextEncoder().encode(record ? JSON.stringify(record) : "");
}

/** Returns null unless there is a valid record. The volume then supplies it. */
function decoded(bytes: Uint8Array): BrokerRecord | null {
  try {
    return bytes.length === 0 ? null : parseBrokerRecord(JSON.parse(new TextDecoder().decode(bytes)));
  } catch {
    return null;
  }
}
