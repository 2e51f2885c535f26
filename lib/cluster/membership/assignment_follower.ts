/**
 * Watches the assignment file and delivers each valid new version to the broker.
 *
 * An assignment is valid if its controller epoch matches the controller lease, read *after* the assignment. This
 * detects a late write by a deposed controller: the successor acquires the lease before it reads the assignment, so if
 * a file came too late for the successor to see, the lease already has the new epoch.
 */
import { type Clock, onTicks, type Timer } from "../../base/clock.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { type Assignment, isLater } from "./assignment.ts";
import { AssignmentFile } from "./assignment_file.ts";
import { parseLease } from "./lease.ts";
import { movesOf } from "./partition_index.ts";
import { DamagedFileError, JsonFile } from "../../volume/disk/json_file.ts";

export interface FollowerOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** `DATA/__cluster`. */
  readonly folder: string;
  /** The assignment file, if this process shares it. */
  readonly file?: JsonFile<Assignment> | undefined;
  /** Returns whether to poll rarely, and leave it to `pollAgain` to find changes quickly. */
  pollsSlowly?(): boolean;
  onAssignment(assignment: Assignment): void;
  onProblem(problem: string, error: unknown): void;
}

/** Poll interval, for changes that no heartbeat announced. */
const POLL_INTERVAL_MS = 100;
/** Poll interval with `pollsSlowly`. */
const SLOW_POLL_INTERVAL_MS = 500;
/** Poll interval while partitions are moving. */
const MOVING_POLL_INTERVAL_MS = 20;
/** The file is reread this often regardless: cached attributes may be seconds old, but opening gets fresh content. */
const READ_INTERVAL_MS = 1000;
/** Minimum time between reports of a failed check. */
const REPORT_INTERVAL_MS = 10_000;

/** Polls the assignment file. */
export class AssignmentFollower {
  #latest: Assignment | null = null;
  #attributes = "";
  #readAtMs = -Infinity;
  #reportedAtMs = -Infinity;
  #polling: Promise<void> | null = null;
  #timer: Timer | null = null;
  #stopped = false;
  #isMoving = false;

  readonly #file: JsonFile<Assignment>;

  constructor(private readonly options: FollowerOptions) {
    this.#file = options.file ?? new AssignmentFile(options.disk, options.folder);
  }

  /** The last accepted assignment. */
  get latest(): Assignment | null {
    return this.#latest;
  }

  /** Starts polling. Resolves after the first check. */
  async start(): Promise<void> {
    await this.poll();
    if (this.#stopped) return;
    this.#timer = onTicks(this.options.clock, () => this.#intervalMs(), () => this.poll());
  }

  #intervalMs(): number {
    if (this.#isMoving) return MOVING_POLL_INTERVAL_MS;
    return this.options.pollsSlowly?.() ? SLOW_POLL_INTERVAL_MS : POLL_INTERVAL_MS;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#polling;
  }

  /** Checks the file now. Resolves when any new assignment has been delivered. */
  poll(): Promise<void> {
    this.#polling ??= this.#poll().finally(() => this.#polling = null);
    return this.#polling;
  }

  /** Rereads the file after any check in flight, unless `version` has been delivered by then. */
  async pollAgain(version = Infinity): Promise<void> {
    await this.#polling;
    if (version <= (this.#latest?.assignmentVersion ?? 0)) return;
    this.#attributes = "";
    await this.poll();
  }

  async #poll(): Promise<void> {
    const { disk, clock, folder } = this.options;
    const path = `${folder}/assignment.json`;
    try {
      const { size, modifiedMs } = await disk.stat(path);
      const attributes = `${size} ${modifiedMs}`;
      const nowMs = clock.monotonicMs();
      if (attributes === this.#attributes && nowMs - this.#readAtMs < READ_INTERVAL_MS) return;
      const assignment = await this.#file.readOrThrow();
      if (assignment === null) return;
      const lease = await new JsonFile(disk, `${folder}/controller.lease`, parseLease).readOrThrow();
      this.#readAtMs = nowMs;
      if (lease === null || lease.epoch !== assignment.controllerEpoch) return;
      this.#attributes = attributes;
      if (this.#latest !== null && !isLater(assignment, this.#latest)) return;
      this.#latest = assignment;
      this.#isMoving = movesOf(assignment).length > 0;
      if (!this.#stopped) this.options.onAssignment(assignment);
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return;
      if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
      if (clock.monotonicMs() - this.#reportedAtMs < REPORT_INTERVAL_MS) return;
      this.#reportedAtMs = clock.monotonicMs();
      this.options.onProblem("the assignment cannot be read", error);
    }
  }
}
