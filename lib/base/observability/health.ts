/**
 * Liveness, readiness and health of a process, as pure functions of its state.
 *
 * - *Alive*: false once the process can never serve again and should be restarted.
 * - *Ready*: whether clients should be sent to the broker. True once the broker has tried to open every partition
 *   assigned at startup, as long as it has a session and can authenticate clients. A stalled partition does not affect
 *   readiness: other partitions are served, a restart would not help, and a rollout must not wait for the stall to end.
 * - *Healthy*: whether there is no problem at all. A failure calls for an operator, not for a restart.
 */

import { repairAdvice } from "../advice.ts";
import { counted } from "../counted.ts";
import { type OffsetRange, offsetsText } from "../offset_range.ts";

/** Why a broker is not ready at the end of its shutdown. */
export const HANDED_OVER = "stopping: everything was handed over";

/** The beginning of the text of a {@link CertificateProblem}. Brokers know a controller's such problems by it. */
export const CERTIFICATE_PREFIX = "the certificate ";

/** Matches the problem of a data folder that is short of space. */
export const SHORT_OF_SPACE = /^data folder .* is (nearly )?full: /;

/** A certificate that has expired, or soon will. */
export interface CertificateProblem {
  readonly text: string;
  /** Whether a certificate of the process itself has expired. Other problems leave the process healthy. */
  readonly isFailure: boolean;
  /** Whether new clients are refusing a listener. */
  readonly isOutage: boolean;
}

/** The broker state that the checks use. */
export interface BrokerHealthState {
  /** Why the process must exit; null if it need not. */
  readonly superseded: string | null;
  /** Whether the first assignment that lists this broker is in effect, and connections are served. */
  readonly isStarted: boolean;
  readonly hasSession: boolean;
  /** Time since the session was last renewed, or since startup. */
  readonly sinceRenewalMs: number;
  readonly sessionMs: number;
  /** For how long no controller has reached the broker. */
  readonly controllerUnheardMs: number;
  /** Why the controller in this broker cannot update the assignment. */
  readonly assignmentProblem?: string | null;
  /** Partitions assigned at startup that the broker has not yet tried to open. */
  readonly toOpen: number;
  /** Set once shutdown was requested. */
  readonly isStopping: boolean;
  /** Number of partitions and coordinator shards assigned to the broker. */
  readonly duties: number;
  /** Whether the broker is being drained. */
  readonly isDraining: boolean;
  /** One line per stalled partition, with the reason. */
  readonly stalled: readonly string[];
  /** The assertions about logs, leases and the assignment that have failed in this process. */
  readonly violations: readonly string[];
  /** Full data folders and hung operations. */
  readonly volumeProblems: readonly string[];
  /** Why listeners cannot authenticate their clients. */
  readonly loginProblems?: readonly string[] | undefined;
  /** Only the first attempt delays readiness. An issuer's outage would otherwise take all brokers from all clients. */
  readonly awaitsIssuer?: boolean | undefined;
  readonly certificates?: readonly CertificateProblem[];
}

/** The state of a standalone controller. */
export interface ControllerHealthState {
  readonly isStopping: boolean;
  readonly isActive: boolean;
  /** Whether the controller's presence lease on the volume is renewed in time. */
  readonly isPresent: boolean;
  /** The assertions about leases and the assignment that have failed in this process. */
  readonly violations: readonly string[];
  /** Why the controller cannot take part in the election on Kubernetes. */
  readonly electionProblem?: string | null;
  /** Why the controller cannot update the assignment. */
  readonly assignmentProblem?: string | null;
  /** The watches and reconcile loops that are failing. */
  readonly operatorProblems?: readonly string[];
  /** The live brokers that do not answer the active controller. */
  readonly unreachedBrokers?: readonly number[];
  readonly certificates?: readonly CertificateProblem[];
  readonly sinceRenewalMs: number;
  readonly sessionMs: number;
}

/** The result of a check. `reasons` is empty if `ok`. */
export interface HealthReport {
  readonly ok: boolean;
  readonly reasons: readonly string[];
}

/** Maximum number of stalled or damaged partitions listed by name. */
const LISTED_PARTITIONS = 10;
const LISTED_RANGES = 5;
const CONTROLLER_PROBLEM = "the controller reports a problem";

function verdict(reasons: readonly (string | null)[]): HealthReport {
  const real = reasons.filter((reason) => reason !== null);
  return { ok: real.length === 0, reasons: real };
}

export function brokerIsAlive({ superseded }: BrokerHealthState): HealthReport {
  return verdict([superseded]);
}

export function brokerIsReady(state: BrokerHealthState): HealthReport {
  return verdict([
    state.superseded,
    state.isStarted ? null : "starting: waiting for cluster state from the volume",
    // A broker also has no session after a clean shutdown.
    state.isStarted && !state.hasSession && !(state.isStopping && state.duties === 0)
      ? "no session: leading no partitions until a new session is written to the volume"
      : null,
    state.isStarted && state.toOpen > 0 ? `${counted(state.toOpen, "partition")} to be opened` : null,
    state.awaitsIssuer ? "starting: reading the OAuth issuer's keys" : null,
    state.isStopping && state.duties === 0 ? HANDED_OVER : null,
  ]);
}

export function brokerIsHealthy(state: BrokerHealthState): HealthReport {
  const { stalled } = state;
  const more = stalled.length - LISTED_PARTITIONS;
  return verdict([
    ...brokerIsReady(state).reasons,
    volumeProblem(state),
    controllerProblem(state.assignmentProblem),
    heartbeatProblem(state),
    ...state.volumeProblems,
    ...state.loginProblems ?? [],
    ...certificateFailures(state),
    ...state.violations.map(violationText),
    ...stalled.slice(0, LISTED_PARTITIONS),
    more > 0 ? `and ${counted(more, "partition")} more` : null,
  ]);
}

/** A data folder as one broker sees it. A number that is not known is -1. */
export interface FolderHealth {
  readonly path: string;
  readonly totalBytes: number;
  readonly freeBytes: number;
  /** The free bytes at which producers are refused. */
  readonly reserveBytes?: number;
  readonly isFull: boolean;
  readonly hungOperations: number;
  readonly syncP99Ms: number;
  /** Whether producers have lately waited for the write-back from the write-ahead log. */
  readonly isWriteBackBehind?: boolean;
  /** The command that removes the manual snapshots, if they keep space that the folder is short of. */
  readonly snapshotRemedy?: string | undefined;
}

/** The offsets of a partition that consumers cannot read. */
export interface PartitionDamage {
  /** Such as `orders/3`. */
  readonly partition: string;
  readonly lost: readonly OffsetRange[];
  /** The offsets that only `read_committed` consumers cannot read. */
  readonly undecided: readonly OffsetRange[];
}

const SLOW_SYNC_MS = 250;
/** A folder is nearly full when the space above its reserve is below 15% of it, but at most 4 GiB; or below 5%. */
const LOW_ROOM = { fraction: 0.15, maxBytes: 4 * 2 ** 30, minFraction: 0.05 };
const SPACE_ADVICE = "enlarge the volume, delete topics or records, or lower a retention";
/** How long a lost session is reported, so that a broker with recurring losses does not look healthy in between. */
const LOSS_COUNTS_MS = 10 * 60_000;
const LOSS_CAUSES = {
  "session expired": "the volume or the machine was unresponsive",
  "session revoked": "the controller took this broker for dead",
};

export function stateOfFolder(folder: FolderHealth) {
  const { hungOperations, isFull, totalBytes, syncP99Ms } = folder;
  if (hungOperations > 0) return "hung";
  if (isFull) return "full";
  const { fraction, maxBytes, minFraction } = LOW_ROOM;
  const lowBytes = Math.max(Math.min(fraction * totalBytes, maxBytes), minFraction * totalBytes);
  if (totalBytes > 0 && roomOf(folder) < lowBytes) return "nearly full";
  return syncP99Ms >= SLOW_SYNC_MS ? "slow" : "healthy";
}

/** Returns the bytes that are left for records. */
function roomOf({ freeBytes, reserveBytes = 0 }: FolderHealth): number {
  return Math.max(0, freeBytes - reserveBytes);
}

/** Lists what an operator should see to. Unlike {@link brokerIsHealthy}, this includes risks and recent trouble. */
export function brokerProblems(
  state: BrokerHealthState & {
    readonly lostSession: { readonly how: keyof typeof LOSS_CAUSES; readonly agoMs: number } | null;
    /** What a dedicated controller reports of itself. */
    readonly controllerProblems: readonly string[];
    readonly lostFiles: number;
    readonly unreplacedTopics?: readonly string[] | undefined;
    readonly vanishedTopics?: readonly string[];
    readonly damaged: readonly PartitionDamage[];
    /** One line for each partition whose remote segments cannot be read, or that cannot be healed now. */
    readonly storeFailures: readonly string[];
    readonly folders: readonly FolderHealth[];
  },
  withDetails: boolean,
) {
  const { stalled, lostSession, lostFiles, vanishedTopics = [], damaged, storeFailures } = state;
  const problems: { check: string; isOutage: boolean; text: string }[] = [];
  const add = (check: string, text: string | null | false, isOutage = false) =>
    text && problems.push({ check, isOutage, text });
  for (const reason of [...brokerIsReady(state).reasons, ...state.loginProblems ?? []]) add("ready", reason);
  // An assertion may name a topic.
  for (const text of state.violations) add("invariant", violationText(withDetails ? text : "see the log"));
  for (const text of [state.assignmentProblem ?? [], state.controllerProblems].flat()) {
    const check = text.startsWith(CERTIFICATE_PREFIX) ? "expiry" : "controller";
    add(check, withDetails ? controllerProblem(text) : CONTROLLER_PROBLEM);
  }
  for (const { text, isFailure, isOutage } of state.certificates ?? []) {
    add(isFailure ? "certificates" : "expiry", text, isOutage);
  }
  add("controller", heartbeatProblem(state));
  add("session", volumeProblem(state));
  add(
    "session",
    lostSession !== null && lostSession.agoMs < LOSS_COUNTS_MS &&
      `${lostSession.how} ${Math.round(lostSession.agoMs / 1000)} s ago: ${LOSS_CAUSES[lostSession.how]}`,
  );
  add(
    "partitions",
    stalled.length > 0 && `${counted(stalled.length, "partition")} stalled${withDetails ? `; ${stalled[0]}` : ""}`,
    true,
  );
  add(
    "damage",
    lostFiles > 0 &&
      `${counted(lostFiles, "control file")} lost: ${repairAdvice(state.folders[0].path)}`,
  );
  const vanished = withDetails ? ` (${vanishedTopics.slice(0, LISTED_PARTITIONS).join(", ")})` : "";
  add(
    "damage",
    vanishedTopics.length > 0 &&
      `${counted(vanishedTopics.length, "topic")} vanished from the volume${vanished}: put the folder back, or ${
        repairAdvice(state.folders[0].path)
      }`,
  );
  for (const name of state.unreplacedTopics ?? []) {
    const topic = withDetails ? name : "TOPIC";
    add("restore", `${topic} is being replaced, which cannot be finished or taken back yet; the log says why`);
  }
  const losses = damaged.flatMap((damage) => damageTexts(damage, state.folders[0].path));
  const named = withDetails ? losses.slice(0, LISTED_PARTITIONS) : [];
  for (const text of named) add("damage", text);
  add(
    "damage",
    losses.length > named.length &&
      `${counted(losses.length - named.length, named.length > 0 ? "further problem" : "problem")} with lost records: ${
        repairAdvice(state.folders[0].path)
      }`,
  );
  add(
    "store",
    storeFailures.length > 0 &&
      `${counted(storeFailures.length, "partition")} cannot get records from the object ` +
        `store or the volume${withDetails ? `; ${storeFailures[0]}` : ""}`,
  );
  for (const folder of state.folders) {
    const word = stateOfFolder(folder);
    const snapshots = folder.snapshotRemedy
      ? `. Manual snapshots keep the space of deleted and expired records; remove them with "${folder.snapshotRemedy}"`
      : "";
    const details: Partial<Record<typeof word, string>> = {
      slow: `: syncs take ${
        Math.round(folder.syncP99Ms)
      } ms (p99). Check the storage, and whether this machine is short of CPU`,
      "nearly full": `: producers are refused after ${
        Math.floor(roomOf(folder) / 2 ** 20)
      } MiB more; ${SPACE_ADVICE}${snapshots}`,
      full: `: ${SPACE_ADVICE}. If that frees nothing, the log says why${snapshots}`,
    };
    add(
      "volume",
      word !== "healthy" && `data folder ${folder.path} is ${word}${details[word] ?? ""}`,
      word === "hung" || word === "full",
    );
    if (folder.isWriteBackBehind) {
      add(
        "volume",
        `data folder ${folder.path} is throttling producers: segment writes lag behind the write-ahead log`,
      );
    }
  }
  return problems;
}

function damageTexts({ partition, lost, undecided }: PartitionDamage, dataFolder: string): string[] {
  // Lost records may bring the outcome of a transaction back, so advise no deletion while there are any.
  if (lost.length > 0) {
    const further = lost.length > LISTED_RANGES ? " and others" : "";
    return [
      `${partition} lacks ${offsetsText(lost.slice(0, LISTED_RANGES))}${further}: ${repairAdvice(dataFolder)} ` +
      "to see which files to put back, or to give the records up",
    ];
  }
  if (undecided.length === 0) return [];
  const { firstOffset } = undecided[0];
  const { endOffset } = undecided.at(-1)!;
  return [
    `${partition} may have lost the outcome of a transaction, so read_committed consumers stop at offset ` +
    `${firstOffset}: move them to ${endOffset}. To delete all earlier records too, run ` +
    `kaas delete-records --topic ${partition.replace("/", ":")} --before-offset ${endOffset}`,
  ];
}

/** Checks a controller's readiness. A standby is as ready as the active one. */
export function controllerIsReady(
  { isStopping, isPresent, electionProblem = null }: ControllerHealthState,
): HealthReport {
  return verdict([
    isStopping ? "stopping" : null,
    isPresent ? null : "cannot renew this controller's lease on the volume",
    electionProblem,
  ]);
}

export function controllerIsHealthy(state: ControllerHealthState): HealthReport {
  return verdict([
    ...controllerIsReady(state).reasons,
    volumeProblem(state),
    ...state.violations.map(violationText),
    state.assignmentProblem ?? null,
    ...state.operatorProblems ?? [],
    ...certificateFailures(state),
    ...state.unreachedBrokers?.map((nodeId) => `cannot connect to broker ${nodeId}`) ?? [],
  ]);
}

function certificateFailures({ certificates = [] }: Pick<BrokerHealthState, "certificates">): string[] {
  return certificates.filter(({ isFailure }) => isFailure).map(({ text }) => text);
}

function controllerProblem(text: string | null = null): string | null {
  return text === null ? null : `${CONTROLLER_PROBLEM}: ${text}`;
}

/** Without heartbeats, clients are still served, but a failover takes a whole session timeout. */
function heartbeatProblem({ controllerUnheardMs, sessionMs, isStopping }: BrokerHealthState): string | null {
  if (controllerUnheardMs < sessionMs || isStopping) return null;
  return `no heartbeat from a controller for ${Math.round(controllerUnheardMs / 1000)} s: ` +
    "none is active, or it cannot connect to this broker";
}

function violationText(detail: string): string {
  return `an invariant was violated, which is a bug in kaas: ${detail}`;
}

/** Reports an overdue renewal. A session is renewed every quarter of its duration. */
function volumeProblem(
  { sinceRenewalMs, sessionMs }: Pick<BrokerHealthState, "sinceRenewalMs" | "sessionMs">,
): string | null {
  if (sinceRenewalMs < sessionMs / 2) return null;
  return `volume: no lease renewal for ${(sinceRenewalMs / 1000).toFixed(1)} s`;
}
