/** What the volume does to the partition's files, and the copies that an operator puts back. */

import { ERASED_NAME, segmentFileName, SIDE_FILES, stemOfFile } from "../../../../../lib/partition_state.ts";
import { type Change, type Evidence, LOSS_NAME } from "./evidence.ts";
import type { ReadFault } from "./failing_disk.ts";
import { mustKeep, Violation } from "./model.ts";
import type { World } from "./world.ts";
import { flawed } from "./wrong_copies.ts";

type Harm = Exclude<Change, "older" | "intact">;

const HARMS = ["remove", "remove", "remove", "shorten", "shorten", "flip", "flip twice"] as const;
const WRONG_COPIES = ["flip", "shorten", "empty", "older", "older", "foreign", "foreign of equal size"] as const;

export class Hazards {
  /** The segment that the latest step has touched. Faults that meet are more likely to find something. */
  recent: string | undefined;
  /** The copies of harmed indexes, and of all files from earlier times. By name. */
  readonly #goodIndexes = new Map<string, Uint8Array>();
  readonly #olderCopies = new Map<string, Uint8Array[]>();
  /** Each puts a file of a write-ahead log back. */
  readonly #walCopies: (() => void)[] = [];
  /** The IDs that were intact in some file after the last step. */
  #stored = new Set<number>();

  constructor(private readonly world: World, private readonly evidence: Evidence) {}

  /** Checks that kaas has destroyed nothing since the last call, or since the schedule last changed a file. */
  checkPreserved(): void {
    const { files, model } = this.world;
    const stored = files.allIds();
    for (const sent of [...this.#stored.difference(stored)].flatMap((id) => model.sent[id] ?? [])) {
      if (mustKeep(sent) && !files.isInStore(sent.id)) {
        throw new Violation("preservation", `no file has the valid batch of offset ${sent.offset} any more`);
      }
    }
    this.#stored = stored;
  }

  /** To be called after the schedule has changed files. */
  filesChanged(): void {
    this.#stored = this.world.files.allIds();
    this.evidence.observe();
  }

  /** Picks a segment, and returns the name of its .log file. */
  #pickLog(): string | undefined {
    const { world: { files, random }, recent = "" } = this;
    const names = files.logs().map(({ name }) => name);
    const near = [names.find((name) => name >= recent), names.findLast((name) => name < recent)];
    const aborting = names.find((name) => files.get(segmentFileName(stemOfFile(name), "txnindex")));
    this.recent = random.pick([random.pick(names), random.pick(names), names.at(-1), aborting, ...near]) ?? names[0];
    return this.recent;
  }

  harmSegment(changes: readonly Harm[] = HARMS, log = this.#pickLog()): void {
    const { files, random } = this.world;
    if (log === undefined || !files.names().some((name) => stemOfFile(name) === stemOfFile(log))) return;
    const own = files.names().filter((name) => stemOfFile(name) === stemOfFile(log));
    const change = random.pick(changes);
    for (const name of random.pick([[log], [log], [random.pick(own)], own])) {
      const bytes = files.get(name)?.bytes.slice();
      if (bytes && this.#harm(name, change) && name !== log && !this.#goodIndexes.has(name)) {
        this.#goodIndexes.set(name, bytes);
      }
    }
  }

  harmSideFiles(among: readonly string[] = [...SIDE_FILES, LOSS_NAME]): void {
    const { files, random } = this.world;
    const names = among.filter((name) => files.get(name));
    const chosen = random.pick(names);
    const share = random.pick([0, 0, 0.5]);
    for (const name of names.filter((name) => name === chosen || random.chance(share))) {
      // Without any trace of its list, nothing tells a leader that records were erased.
      const removals = name === `${ERASED_NAME}.copy` ? [] : ["remove", "remove"] as const;
      this.#harm(name, random.pick([...removals, "empty", "shorten", "flip"] as const));
    }
  }

  #harm(name: string, change: Harm): boolean {
    const { files, random } = this.world;
    if (!this.#begin(name, change)) return false;
    if (change === "remove") files.remove(name);
    else files.overwrite(files.get(name)!, flawed(files.get(name)!.bytes, change, random));
    this.filesChanged();
    return true;
  }

  /** Returns whether the change may be made. */
  #begin(name: string, change: Change): boolean {
    if (!this.evidence.allows(name, change)) return false;
    this.checkPreserved();
    this.world.trace.push(`    ${change} ${name}`);
    this.evidence.changing(name, change);
    return true;
  }

  loseWalFile(): void {
    const { world: { files, random }, evidence } = this;
    const putBack = evidence.allows(".wal", "remove") ? files.removeWalFile(random) : null;
    if (putBack === null) return;
    evidence.changing(".wal", "remove");
    this.#walCopies.push(putBack);
  }

  failReads(log = this.#pickLog(), fixed: Partial<ReadFault> = {}): void {
    const { world, world: { random } } = this;
    const name = log && random.pick([log, log, log, segmentFileName(stemOfFile(log), "txnindex")]);
    const file = random.chance(0.15) ? null : world.files.get(name ?? "")?.identity;
    if (file === undefined) return;
    const fault: ReadFault = {
      name: file === null ? undefined : name,
      file,
      operations: random.pick([["read"], ["read"], ["open"], ["open", "read"]]),
      kind: random.pick(["io", "io", "io", "io", "permission", "stale", "no-descriptor"]),
      probability: random.pick([1, 1, 0.4]),
      victims: random.pick([["broker", "command"], ["broker", "command"], ["broker"], ["command"]]),
      untilMs: world.clock.monotonicMs() + random.pick([1000, 7000, 7000, 30_000, Infinity]),
      ...fixed,
    };
    world.trace.push(
      `    ${file === null ? "all files" : name}: ${JSON.stringify({ ...fault, file: undefined, name: undefined })}`,
    );
    world.faults.push(fault);
  }

  /** The operator copies all segments. */
  copy(): void {
    const { files } = this.world;
    for (const name of files.names()) {
      this.#olderCopies.set(name, [...this.#olderCopies.get(name) ?? [], files.get(name)!.bytes.slice()]);
    }
  }

  /** @param kind set if the operator puts back all files, and this kind of copy of each */
  putBack(kind: "intact" | "older" | null = this.world.random.chance(0.3) ? "intact" : null): void {
    const { world: { files, random }, evidence } = this;
    const share = kind ? 1 : random.pick([1, 1, 0.5]);
    if (random.chance(share)) {
      for (const putBack of this.#walCopies.splice(0)) putBack();
      evidence.lostWalFiles = 0;
    }
    const logs = Array.from(evidence.harms, ([name, { good }]) => [name, good] as const);
    for (const [name, good] of [...logs, ...this.#goodIndexes].filter(() => random.chance(share))) {
      const change = kind ?? random.pick(["intact", "intact", ...WRONG_COPIES] as const);
      const copy = change === "intact"
        ? good
        : change === "older"
        ? random.pick(this.#olderCopies.get(name) ?? [])
        : flawed(good, change, random);
      if (copy === undefined || !this.#begin(name, change)) continue;
      files.put(name, copy);
      this.#stored = files.allIds();
      if (change === "intact") this.#goodIndexes.delete(name);
      this.recent = segmentFileName(stemOfFile(name), "log");
    }
    this.filesChanged();
  }
}
