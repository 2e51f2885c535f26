/**
 * Watches the assignment file and delivers each valid new version to the broker.
 *
 * Each version must be later than the last, and come from the holder of the controller lease.
 */
import { type Clock, onTicks, type Timer } from "../../base/clock.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { DamagedFileError, JsonFile } from "../../volume/disk/json_file.ts";
import { entryPath } from "../../volume/layout.ts";
import { FileWatch } from "../../volume/state/file_watch.ts";
import { parseLease } from "../lease/lease.ts";
import { LEASE_POLL_MS } from "../lease/lease_watch.ts";
import { type Assignment, isNewerAssignment } from "./assignment.ts";
import { AssignmentFile } from "./assignment_file.ts";
import { movesOf } from "./partition_index.ts";

export interface FollowerOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** `DATA/__cluster`. */
  readonly folder: string;
  /** The assignment file, if this process shares it. */
  readonly file?: AssignmentFile | undefined;
  /** Returns whether a controller announces its assignments to this process. */
  isInformed?(): boolean;
  onAssignment(assignment: Assignment): void;
  onProblem(problem: string, error: unknown): void;
}

/** Poll interval while no controller announces its assignments. */
const POLL_INTERVAL_MS = 100;
/** While a controller does, the file is checked only this often. */
const INFORMED_INTERVAL_MS = 30_000;
/** Poll interval while partitions are moving. */
const MOVING_POLL_INTERVAL_MS = 20;

/** Polls the assignment file. */
export class AssignmentFollower {
  #latest: Assignment | null = null;
  /** Whether the file must be read, whatever its attributes. */
  #isOutdated = false;
  #polledAtMs = -Infinity;
  readonly #watch: FileWatch;
  #polling: Promise<void> | null = null;
  #timer: Timer | null = null;
  #stopped = false;
  #isMoving = false;

  readonly #file: AssignmentFile;

  constructor(private readonly options: FollowerOptions) {
    this.#file = options.file ?? new AssignmentFile(options.disk, options.folder);
    this.#watch = new FileWatch(options.disk, options.clock, this.#file.paths);
  }

  /** The last accepted assignment. */
  get latest(): Assignment | null {
    return this.#latest;
  }

  /** Starts polling. Resolves after the first check. */
  async start(): Promise<void> {
    await this.poll();
    if (this.#stopped) return;
    const { clock, isInformed } = this.options;
    const intervalMs = () =>
      isInformed?.() ? LEASE_POLL_MS : this.#isMoving ? MOVING_POLL_INTERVAL_MS : POLL_INTERVAL_MS;
    const isDue = () => !isInformed?.() || clock.monotonicMs() - this.#polledAtMs >= INFORMED_INTERVAL_MS;
    this.#timer = onTicks(clock, intervalMs, () => isDue() && this.poll());
  }

  /** Delivers a durable assignment of the controller, unless a later one has been delivered. */
  accept(assignment: Assignment): void {
    if (this.#latest !== null && !isNewerAssignment(assignment, this.#latest)) return;
    this.#latest = assignment;
    this.#isMoving = movesOf(assignment).length > 0;
    if (!this.#stopped) this.options.onAssignment(assignment);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#polling;
  }

  /** Checks the file now. Resolves when any new assignment has been delivered. */
  poll(announcedVersion = Infinity): Promise<void> {
    this.#polling ??= this.#poll(announcedVersion).finally(() => this.#polling = null);
    return this.#polling;
  }

  /** Rereads the file after any check in flight, unless `version` has been delivered by then. */
  async pollAgain(version = Infinity): Promise<void> {
    await this.#polling;
    if (version <= (this.#latest?.assignmentVersion ?? 0)) return;
    this.#isOutdated = true;
    await this.poll(version);
  }

  async #read(announcedVersion = Infinity): Promise<void> {
    const { disk, folder, isInformed } = this.options;
    this.#isOutdated = true;
    const assignment = await this.#file.readOrThrow(announcedVersion);
    if (assignment === null) return;
    if (!isInformed?.() || assignment.controllerEpoch !== this.#latest?.controllerEpoch) {
      const lease = await new JsonFile(disk, entryPath(folder, "controller.lease"), parseLease).readOrThrow();
      if (lease?.epoch !== assignment.controllerEpoch) return;
    }
    this.#isOutdated = false;
    this.accept(assignment);
  }

  async #poll(announcedVersion: number): Promise<void> {
    const { disk, clock, folder } = this.options;
    this.#polledAtMs = clock.monotonicMs();
    try {
      if (this.#isOutdated) await disk.list(folder).then(() => this.#read(announcedVersion));
      else await this.#watch.ifChanged(() => this.#read());
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return;
      if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
      this.options.onProblem("the assignment cannot be read", error);
    }
  }
}
