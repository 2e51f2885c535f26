/**
 * The assignment on the volume. Each move makes two versions, whose cost must not follow the size of the cluster. So a
 * large cluster keeps its latest moves in a second file:
 *
 *     assignment.json         a whole version, the *base*
 *     assignment-delta.json   a later version, with only the partitions that differ from the base
 *
 * Invariants:
 * - A version is one atomic replacement. A delta names its base, so a new base makes the delta obsolete.
 * - Only a base changes the controller epoch, the brokers' sessions, the topics, or the set of partitions.
 */

import * as z from "zod";
import type { Disk } from "../../volume/disk/disk.ts";
import { type Content, DamagedFileError, type FileReplacer, JsonFile } from "../../volume/disk/json_file.ts";
import { clusterFolderOf, entryPath } from "../../volume/layout.ts";
import { type Assignment, assignmentSchema, haveSameTopics } from "./assignment.ts";
import { indexOf } from "./partition_index.ts";
import { WholeAssignmentFile } from "./whole_assignment.ts";

/** A smaller assignment is written whole in about the time of a delta. */
const MIN_BASE_PARTITIONS = 2048;
const MAX_DELTA_PARTITIONS = 1024;

/** `base` is from {@link identityOf}. `next` lacks the topics. */
const deltaSchema = z.object({ base: z.string(), next: assignmentSchema }).or(z.object({ base: z.null() }));
type Delta = z.infer<typeof deltaSchema>;

/** The parts of a process share this. Versions share entries, so none may be modified. Methods throw `DiskError`. */
export class AssignmentFile {
  /** The path of the base. */
  readonly path: string;
  readonly paths: readonly string[];
  readonly #baseFile: WholeAssignmentFile;
  readonly #deltaFile: JsonFile<Delta>;
  #readBase: Assignment | undefined;
  /** The base that this process has made durable, until a read finds anything else. */
  #writtenBase: Assignment | null = null;
  #isDeltaDamaged = false;

  /** @param folder `DATA/__cluster` */
  constructor(disk: Disk, folder: string) {
    this.#baseFile = new WholeAssignmentFile(disk, folder);
    this.#deltaFile = new JsonFile(disk, entryPath(folder, "assignment-delta.json"), deltaSchema.parse, {
      isCompact: true,
    });
    this.path = this.#baseFile.path;
    this.paths = [this.path, this.#deltaFile.path];
  }

  async read(): Promise<Content<Assignment>> {
    const base = await this.#baseFile.read();
    this.#readBase = base.value;
    if (base.value !== this.#writtenBase) this.#writtenBase = null;
    if (base.kind !== "present" || base.value.partitions.length < MIN_BASE_PARTITIONS) return base;
    const delta = await this.#deltaFile.read();
    this.#isDeltaDamaged = delta.kind === "damaged";
    if (delta.kind === "damaged") return { kind: "damaged", why: `${this.#deltaFile.path}: ${delta.why}` };
    return { kind: "present", value: withDelta(base.value, delta.value) };
  }

  /**
   * Resolves to null if the assignment is missing.
   * @param sufficientVersion the base is not read again if the delta has at least this version
   * @throws {DamagedFileError}
   */
  async readOrThrow(sufficientVersion = Infinity): Promise<Assignment | null> {
    const base = this.#readBase;
    if (sufficientVersion < Infinity && base !== undefined && base.partitions.length >= MIN_BASE_PARTITIONS) {
      const assignment = withDelta(base, (await this.#deltaFile.read()).value);
      if (assignment.assignmentVersion >= sufficientVersion) return assignment;
    }
    const content = await this.read();
    if (content.kind === "damaged") throw new DamagedFileError(this.path, content.why);
    return content.value ?? null;
  }

  /** Replaces the assignment; durable when it resolves. */
  async write(fence: FileReplacer, assignment: Assignment): Promise<void> {
    const delta = this.#writtenBase && deltaOf(this.#writtenBase, assignment);
    if (delta) return await this.#deltaFile.write(fence, delta);
    // After a failed write, either base may be on the volume.
    this.#writtenBase = null;
    await this.#baseFile.write(fence, assignment);
    if (this.#isDeltaDamaged) await this.#deltaFile.write(fence, { base: null });
    this.#writtenBase = assignment;
  }
}

/** Reads the assignment on the volume, valid or not. Null if it is missing or damaged. @throws {DiskError} */
export async function lastAssignment(disk: Disk, dataFolder: string): Promise<Assignment | null> {
  return (await new AssignmentFile(disk, clusterFolderOf(dataFolder)).read()).value ?? null;
}

/** Includes the time, because epoch and version begin again when their files are lost. */
function identityOf({ controllerEpoch, assignmentVersion, generatedAt }: Assignment): string {
  return `${controllerEpoch} ${assignmentVersion} ${generatedAt}`;
}

/** Returns null if `next` has to be written whole. */
function deltaOf(base: Assignment, next: Assignment): Delta | null {
  if (base.partitions.length < MIN_BASE_PARTITIONS) return null;
  if (sessionsOf(base) !== sessionsOf(next) || !haveSameTopics(base, next)) return null;
  const baseIndex = indexOf(base.partitions);
  const partitions = indexOf(next.partitions, baseIndex).changesSince(baseIndex);
  if (partitions === null || partitions.length > MAX_DELTA_PARTITIONS) return null;
  return { base: identityOf(base), next: { ...next, partitions, topics: undefined } };
}

function sessionsOf({ controllerEpoch, brokers }: Assignment): string {
  return `${controllerEpoch} ${brokers.map(({ id, brokerEpoch }) => `${id}@${brokerEpoch}`)}`;
}

function withDelta(base: Assignment, delta: Delta | undefined): Assignment {
  if (delta?.base !== identityOf(base)) return base;
  const baseIndex = indexOf(base.partitions);
  const partitions = base.partitions.slice();
  for (const entry of delta.next.partitions) partitions[baseIndex.positionOf(entry.topic, entry.partition)!] = entry;
  // Without the base, the first user of the index would build it from all entries.
  indexOf(partitions, baseIndex);
  return { ...base, ...delta.next, topics: base.topics, partitions };
}
