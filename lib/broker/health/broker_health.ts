/** Feeds the health checks with the state of the running broker and of its partitions. */
import { resolve } from "node:path";
import type { Clock } from "../../base/clock.ts";
import {
  type BrokerHealthState,
  brokerIsAlive,
  brokerIsHealthy,
  brokerIsReady,
  brokerProblems,
} from "../../base/observability/health.ts";
import type { HealthSource } from "../../base/observability/health_server.ts";
import type { LimitHits } from "../../base/observability/limit_hits.ts";
import type { EmbeddedController } from "../../cluster/controller/embedded_controller.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { Connection } from "../../network/server/connection.ts";
import type { CertificateWatch } from "../../security/tls/certificate_watch.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import { folderStatus } from "../metrics/folder_metrics.ts";
import type { PartitionStorage } from "../partitions/create_storage.ts";
import type { AssignmentView } from "../partitions/leadership/assignment_view.ts";
import type { PartitionStatus } from "../partitions/partition_status.ts";

/** A partition as `/partitions` shows it. */
export interface PartitionHealth {
  readonly topic: string;
  readonly partition: number;
  readonly leader: string;
  readonly leaderEpoch: number;
  readonly state: PartitionStatus["state"];
  /** ISO 8601. */
  readonly since: string;
  readonly why: string;
}

/** What the checks read of a broker that has a session. */
export interface MonitoredNode {
  readonly membership: Membership;
  readonly controller: EmbeddedController;
  readonly assignment: AssignmentView;
  readonly topics: Topics;
  readonly storage: PartitionStorage;
  readonly folders: { readonly unusable: readonly string[] };
  readonly lostFiles: Set<string>;
  /** What the settings give up, in a sentence each. */
  readonly risks: readonly string[];
  /** Set if this broker's settings stall the cluster's backups. */
  readonly backupProblem?: string | undefined;
  readonly certificates?: Pick<CertificateWatch, "problems">;
  readonly volumeWatches: readonly { readonly problem: string | null }[];
}

/** What the summary says of snapshots and restores; see `BackupServices`. */
interface WatchedSnapshots {
  snapshotRemedy(folder: string): string | undefined;
  unreplacedTopics(): string[];
}

interface WatchedLogins {
  readonly problems: readonly string[];
  readonly isStarting: boolean;
}

/** The broker's health. Queried from before the broker joins its cluster until the process exits. */
export class BrokerHealth implements HealthSource {
  #node: MonitoredNode | null = null;
  #connections: ReadonlySet<Connection> = new Set();
  #snapshots: WatchedSnapshots | null = null;
  #logins: WatchedLogins | null = null;
  #isServing = false;
  #isStopping = false;
  #superseded: string | null = null;
  /** True until every partition assigned at startup has been opened, or has failed to open once. */
  #isOpening = true;
  readonly #startedMs: number;
  readonly lists: HealthSource["lists"] = {
    "/partitions": (query) => [...this.partitions(query.get("topic"))],
  };

  constructor(
    private readonly clock: Clock,
    private readonly disk: GuardedDisk,
    private readonly sessionMs: number,
    private readonly limitHits: LimitHits,
  ) {
    this.#startedMs = clock.monotonicMs();
  }

  /** Records that the broker has a session. */
  joined(node: MonitoredNode): void {
    this.#node = node;
    void node.membership.superseded.then((reason) => this.#superseded = reason);
  }

  /** Lets the summary count the client connections in this live set. */
  watchConnections(connections: ReadonlySet<Connection>): void {
    this.#connections = connections;
  }

  watchSnapshots(snapshots: WatchedSnapshots): void {
    this.#snapshots = snapshots;
  }

  watchLogins(logins: WatchedLogins): void {
    this.#logins = logins;
  }

  /** Records that the broker serves clients. */
  serving(): void {
    this.#isServing = true;
  }

  /** Records that shutdown was requested. */
  stopping(): void {
    this.#isStopping = true;
  }

  livez() {
    return brokerIsAlive(this.#healthState());
  }

  readyz() {
    return brokerIsReady(this.#healthState());
  }

  healthz() {
    return brokerIsHealthy(this.#healthState());
  }

  details() {
    const healthState = this.#healthState();
    const states: Record<string, number> = {};
    for (const { state } of this.partitions(null)) states[state] = (states[state] ?? 0) + 1;
    return {
      nodeId: this.#node?.membership.nodeId ?? null,
      session: {
        valid: healthState.hasSession,
        renewedMsAgo: Math.round(healthState.sinceRenewalMs),
        durationMs: healthState.sessionMs,
      },
      draining: healthState.isDraining || healthState.isStopping,
      duties: healthState.duties,
      partitions: states,
    };
  }

  /** For the verdict on the cluster. Only the details name topics and clients. */
  summary(withDetails: boolean) {
    const { membership, lostFiles, risks, topics, storage: { partitions, resources, wals, changes } } = this.#node!;
    const nowMs = this.clock.monotonicMs();
    const problems = brokerProblems({
      ...this.#healthState(),
      lostSession: membership.lastLoss && { how: membership.lastLoss.how, agoMs: nowMs - membership.lastLoss.atMs },
      controllerProblems: this.#node!.controller.reportedProblems,
      lostFiles: lostFiles.size + topics.lostConfigCount,
      unreplacedTopics: this.#snapshots?.unreplacedTopics(),
      vanishedTopics: topics.vanishedNames(),
      damaged: [...partitions.all()].filter((one) => one.damagedRangeCount > 0 && !one.awaitsRepair)
        .map((one) => ({ partition: `${one.topic}/${one.index}`, ...one.damage })),
      storeFailures: [...partitions.all()].flatMap(({ topic, index, openLog }) =>
        openLog?.storeFailure ? `${topic}/${index}: ${openLog.storeFailure}` : []
      ),
      folders: folderStatus(this.disk, resources, wals).map((one) => ({
        ...one,
        path: resolve(one.path),
        snapshotRemedy: withDetails ? this.#snapshots?.snapshotRemedy(one.path) : undefined,
      })),
    }, withDetails);
    for (const text of this.limitHits.problems(withDetails)) problems.push({ check: "limits", isOutage: false, text });
    if (changes.barrier.isFrozen) {
      problems.push({
        check: "switch",
        isOutage: true,
        text: "another site is being promoted, so no writes are acknowledged",
      });
    }
    for (const path of this.#node!.folders.unusable) {
      problems.push({ check: "volume", isOutage: false, text: `data folder ${path} cannot be used; is it mounted?` });
    }
    for (const { problem } of this.#node!.volumeWatches) {
      if (problem !== null) problems.push({ check: "volume", isOutage: false, text: problem });
    }
    const { backupProblem } = this.#node!;
    if (backupProblem) problems.push({ check: "backup", isOutage: false, text: backupProblem });
    for (const text of risks) problems.push({ check: "settings", isOutage: false, text });
    return { uptimeMs: Math.round(nowMs - this.#startedMs), connections: this.#connections.size, problems };
  }

  #healthState(): BrokerHealthState {
    const node = this.#node;
    const toOpen = node?.storage.partitions.takeovers.size ?? 0;
    const isStarted = this.#isServing;
    if (isStarted && toOpen === 0) this.#isOpening = false;
    return {
      superseded: this.#superseded,
      isStarted,
      hasSession: node?.membership.isValid() === true,
      sinceRenewalMs: node?.membership.sinceRenewalMs() ?? this.clock.monotonicMs() - this.#startedMs,
      sessionMs: this.sessionMs,
      controllerUnheardMs: node?.controller.unheardMs ?? 0,
      assignmentProblem: node?.controller.problem,
      toOpen: this.#isOpening ? toOpen : 0,
      isStopping: this.#isStopping,
      duties: node?.assignment.dutyCount ?? 0,
      isDraining: node?.membership.report.isDraining === true,
      stalled: this.#stalled(),
      loginProblems: this.#logins?.problems,
      awaitsIssuer: this.#logins?.isStarting,
      certificates: node?.certificates?.problems(),
      violations: [
        node?.membership.violation,
        node?.controller.violation,
        node?.storage.partitions.violation,
        node?.storage.wals.violations,
      ].flatMap((text) => text ?? []),
      volumeProblems: [this.disk.hang, ...this.disk.spaces.map(({ refusal }) => refusal)].filter((one) => one !== null),
    };
  }

  #stalled(): string[] {
    if (this.#node === null) return [];
    const stalled = Iterator.from(this.#node.storage.partitions.all()).filter(({ failure }) => failure !== null);
    return Array.from(stalled, ({ topic, index, failure }) => `${topic}/${index} is stalled: ${failure}`);
  }

  /** Lists the partitions that are assigned to this broker: those of a topic, or all. */
  *partitions(topic: string | null): Iterable<PartitionHealth> {
    if (this.#node === null) return;
    const { assignment, storage: { partitions } } = this.#node;
    for (const entry of assignment.partitions.entries) {
      if (topic !== null && entry.topic !== topic) continue;
      const led = partitions.get(entry.topic, entry.partition);
      if (led === undefined) continue;
      const { state, sinceMs, why } = led.status;
      yield {
        topic: entry.topic,
        partition: entry.partition,
        leader: entry.broker,
        leaderEpoch: entry.epoch,
        state,
        since: new Date(sinceMs).toISOString(),
        why,
      };
    }
  }
}
