/**
 * Derives a partition's state from the names and sizes of the files in its folder. Pure: opens nothing and imports
 * nothing. Broker, controller and admin all use these rules.
 *
 *     <leader epoch, 8 hex>-<base offset, 20 decimal>.log   record batches; .index .timeindex .txnindex share the stem
 *     <stem>.remote                                         in place of a .log file that is in an object store
 *     <stem>.log.cut-<number>                               what a takeover or a repair has taken out of the log
 *     <leader epoch>-<node>-<manifest>-<WAL>-<log id>.wal   empty; the newest records may be in that write-ahead log
 *     <that name>.copy-<offset>                             its copy; the records below the offset were acknowledged
 *     manifest.json  producer-state.snapshot  recovery-checkpoint.json  cleaner-checkpoint.json
 *     loss.json  loss-accepted.json                         what the log lacks; the request of `kaas repair` to give it up
 *     .owner.leader.<topic id>.<epoch>.<writer>-<n>/        the leader's fence, a folder
 *     .<name>.<writer>-<n>.tmp                              temporary file of an atomic replace
 *
 * This module builds the names that it parses, and parses strictly. Any other name is reported as foreign.
 *
 * Two rules ensure that, across live segments, base offsets strictly increase and epochs never decrease:
 * - A segment is dead if its base offset is at or past that of a segment with a higher epoch. Either a deposed leader
 *   created it, or it was empty when it was replaced.
 * - A live segment ends where the next live one starts. Its records at or past that offset are ignored.
 */

/** Leader epochs are int32 on the wire. */
const MAX_EPOCH = 0x7fff_ffff;

/** The file kinds that a segment has. */
const SEGMENT_SUFFIXES = ["log", "index", "timeindex", "txnindex", "remote"] as const;
export type SegmentSuffix = (typeof SEGMENT_SUFFIXES)[number];

export const MANIFEST_NAME = "manifest.json";
export const SNAPSHOT_NAME = "producer-state.snapshot";
export const CHECKPOINT_NAME = "recovery-checkpoint.json";
/** The side file of compaction. While it is missing, no sealed segment has been replaced. */
export const CLEANER_CHECKPOINT_NAME = "cleaner-checkpoint.json";

/** See `storage/repair/loss_report.ts`. */
export const LOSS_NAME = "loss.json";
export const ACCEPTED_LOSS_NAME = "loss-accepted.json";

/** See `storage/side_files/erased_records.ts`. */
export const ERASED_NAME = "erased.json";

/** An empty file that distinguishes a log whose segments are lost from a log that never had any. */
export const BEGUN_NAME = ".begun";
/** Keeps the folder of an unused partition from being empty, which git and some archivers would drop. Means nothing. */
export const KEEP_NAME = ".keep";

/** Begins the names of the journal that holds the state of the partition's share groups. */
export const SHARE_PREFIX = "share-";

/** Names of the small state files beside the segments. */
export const SIDE_FILES = [
  MANIFEST_NAME,
  SNAPSHOT_NAME,
  CHECKPOINT_NAME,
  CLEANER_CHECKPOINT_NAME,
  ERASED_NAME,
  `${ERASED_NAME}.copy`,
] as const;

/** A segment's identity. */
export interface SegmentName {
  readonly epoch: number;
  readonly baseOffset: number;
}

/** Where a leader has committed records that its last segment may lack. See `storage/wal/wal_files.ts`. */
export interface WalPointer {
  readonly epoch: number;
  readonly nodeId: number;
  /** Names the manifest that lists the files of the WAL. Equal to `walId`, except in data format 2. */
  readonly manifestId: string;
  readonly walId: string;
  /** Identifies the log in the WAL. No other topic or leader epoch has the same. */
  readonly logId: number;
  /** The records below this offset were acknowledged. Only the name of a pointer's copy has it. */
  readonly committedOffset?: number;
}

/** A file with which versions up to 0.7.0 recorded a loss; see `storage/migrations/legacy_losses.ts`. */
export interface LegacyLossFile {
  readonly name: string;
  /** The base offset of the segment that lacks records; −1 if the name does not tell. */
  readonly baseOffset: number;
  /** `<pointer>.awaited-<base offset>` and `<pointer>.given-up-<base offset>` name a damaged WAL. */
  readonly pointer: WalPointer | null;
  /** `<stem>.log.lost-<position>` has the records of a lost segment that were in a WAL. */
  readonly position: number | null;
}

/** One file of a folder; `size` in bytes. */
export interface NamedFile {
  readonly name: string;
  readonly size: number;
}

/** One segment, by the names and sizes of its files. */
export interface SegmentState extends SegmentName {
  /** Name of the segment's files without the suffix. */
  readonly stem: string;
  readonly live: boolean;
  /** Exclusive: the base offset of the next live segment. Null for the last one, which ends with its last batch. */
  readonly endOffset: number | null;
  /** Whether the next segment is from the same leader or a later one. Null for the last and for dead segments. */
  readonly endedBy: "roll" | "takeover" | null;
  /** Whether a stub stands in for the .log file. `logBytes` is 0 then. */
  readonly isRemote: boolean;
  readonly logBytes: number;
  /** Null if the file does not exist. */
  readonly indexBytes: number | null;
  readonly timeIndexBytes: number | null;
  readonly abortedIndexBytes: number | null;
}

/** A partition, by its folder's names and sizes. */
export interface PartitionState {
  /** By base offset, then epoch; live and dead ones. */
  readonly segments: readonly SegmentState[];
  /** The live segments, in log order. */
  readonly live: readonly SegmentState[];
  /** Highest epoch of any segment; −1 when there is none. The manifest may know a higher one. */
  readonly epoch: number;
  readonly walPointers: readonly WalPointer[];
  readonly legacyLosses: readonly LegacyLossFile[];
  /** The side files that exist. */
  readonly sideFiles: readonly NamedFile[];
  /** Index files without a .log file. */
  readonly orphans: readonly NamedFile[];
  /** Records that takeovers and repairs have saved outside the log. */
  readonly cutAside: readonly NamedFile[];
  /** Temporary files, abandoned or still being written. */
  readonly temporaries: readonly NamedFile[];
  /** Names that kaas does not use. */
  readonly foreign: readonly string[];
}

/** Returns the common part of a segment's file names. */
export function segmentStem(epoch: number, baseOffset: number): string {
  return `${epoch.toString(16).padStart(8, "0")}-${baseOffset.toString().padStart(20, "0")}`;
}

/** Returns the name of one of a segment's files. A folder in front of the stem is kept. */
export function segmentFileName(stem: string, suffix: SegmentSuffix): string {
  return `${stem}.${suffix}`;
}

/** Returns the name of the file with a segment's records. */
export function logFileName(epoch: number, baseOffset: number): string {
  return segmentFileName(segmentStem(epoch, baseOffset), "log");
}

/** The inverse of {@link segmentFileName}. Returns any other name unchanged. */
export function stemOfFile(name: string): string {
  return name.replace(/\.(log|index|timeindex|txnindex|remote)$/, "");
}

/** Parses a segment file name. Returns null for any other name. */
export function parseSegmentFileName(name: string): (SegmentName & { readonly suffix: SegmentSuffix }) | null {
  const match = /^([0-9a-f]{8})-([0-9]{20})\.(log|index|timeindex|txnindex|remote)$/.exec(name);
  if (match === null) return null;
  const epoch = parseInt(match[1], 16);
  const baseOffset = Number(match[2]);
  if (epoch > MAX_EPOCH || !Number.isSafeInteger(baseOffset)) return null;
  return { epoch, baseOffset, suffix: match[3] as SegmentSuffix };
}

/** Returns the name of a pointer or, with `committedOffset`, of its copy. Either file is enough. */
export function walPointerName({ epoch, nodeId, manifestId, walId, logId, committedOffset }: WalPointer): string {
  const name = `${epoch.toString(16).padStart(8, "0")}-${nodeId}-${manifestId}-${walId}-${logId}.wal`;
  return committedOffset === undefined ? name : `${name}.copy-${committedOffset}`;
}

const WAL_POINTER_NAME =
  /^([0-9a-f]{8})-(0|[1-9]\d{0,9})-([0-9a-f]{8})-([0-9a-f]{8})-([1-9]\d{0,9})\.wal(?:\.copy-(0|[1-9]\d{0,15}))?$/;

/** The inverse of {@link walPointerName}. Returns null for any other name. */
export function parseWalPointer(name: string): WalPointer | null {
  const match = WAL_POINTER_NAME.exec(name);
  if (match === null) return null;
  const [, epoch, nodeId, manifestId, walId, logId, offset] = match;
  const pointer = { epoch: parseInt(epoch, 16), nodeId: Number(nodeId), manifestId, walId, logId: Number(logId) };
  return offset === undefined ? pointer : { ...pointer, committedOffset: Number(offset) };
}

/** Keeps one of each pointer and its copies: the one that knows most. */
function distinctPointers(pointers: readonly WalPointer[]): WalPointer[] {
  const ascending = pointers.toSorted((a, b) => (a.committedOffset ?? -1) - (b.committedOffset ?? -1));
  return [...new Map(ascending.map((one) => [walPointerName({ ...one, committedOffset: undefined }), one])).values()];
}

function parseLegacyLoss(name: string): LegacyLossFile | null {
  const [, owner = "", kind, number] = /^(.+)\.(awaited|given-up|lost|unreadable)(?:-(\d{1,16}))?$/.exec(name) ?? [];
  const pointer = parseWalPointer(owner);
  const segment = parseSegmentFileName(owner);
  if (pointer !== null && number) return { name, baseOffset: Number(number), pointer, position: null };
  if (segment !== null && kind === "lost") return { name, ...segment, pointer, position: Number(number) };
  return segment !== null || name === "given-up.json" ? { name, baseOffset: -1, pointer, position: null } : null;
}

/** Returns the WALs that a takeover would read. */
export function neededWals(state: PartitionState): WalPointer[] {
  return [...pendingWalPointers(state), ...state.legacyLosses.flatMap(({ pointer }) => pointer ?? [])];
}

/** Returns the pointers whose entries a takeover would replay. A segment of a higher epoch is begun after the replay. */
export function pendingWalPointers(state: PartitionState): WalPointer[] {
  return state.walPointers.filter(({ epoch }) => epoch >= state.epoch);
}

/** Returns the name of a temporary file for `target`. @param unique `<writer>-<n>` */
export function temporaryFileName(target: string, unique: string): string {
  return `.${target}.${unique}.tmp`;
}

/** Returns whether this is the name of a temporary file, in use or left by a crash. */
export function isTemporaryName(name: string): boolean {
  return /^\..*\.[0-9a-zA-Z]+-[0-9a-z]+\.tmp$/.test(name);
}

/** Returns the name that keeps what is taken out of a segment's file. @param number at least the leader epoch */
export function cutAsideName(fileName: string, number: number): string {
  return `${fileName}.cut-${number}`;
}

/** Derives a partition's state from the files of its folder, given in any order. */
export function partitionStateOf(files: Iterable<NamedFile>): PartitionState {
  const bySegment = new Map<string, SegmentFiles>();
  const kept = { sideFiles: [] as NamedFile[], cutAside: [] as NamedFile[], temporaries: [] as NamedFile[] };
  const walPointers: WalPointer[] = [];
  const legacyLosses: LegacyLossFile[] = [];
  const foreign: string[] = [];
  for (const file of files) {
    const parsed = parseSegmentFileName(file.name);
    if (parsed !== null) {
      const stem = stemOfFile(file.name);
      let segment = bySegment.get(stem);
      if (segment === undefined) bySegment.set(stem, segment = { name: parsed, stem, files: new Map() });
      segment.files.set(parsed.suffix, file);
    } else if ((SIDE_FILES as readonly string[]).includes(file.name) || file.name.startsWith(SHARE_PREFIX)) {
      kept.sideFiles.push(file);
    } else if (segmentOfCutAside(file.name)) kept.cutAside.push(file);
    else if (parseWalPointer(file.name)) walPointers.push(parseWalPointer(file.name)!);
    else if (parseLegacyLoss(file.name)) legacyLosses.push(parseLegacyLoss(file.name)!);
    else if (isTemporaryName(file.name)) kept.temporaries.push(file);
    else if (![BEGUN_NAME, KEEP_NAME, LOSS_NAME, ACCEPTED_LOSS_NAME].includes(file.name)) foreign.push(file.name);
  }
  const all = [...bySegment.values()];
  const hasRecords = ({ files }: SegmentFiles) => files.has("log") || files.has("remote");
  const segments = classify(all.filter(hasRecords));
  const orphans = all.filter((segment) => !hasRecords(segment)).flatMap((segment) => [...segment.files.values()]);
  const live = segments.filter((segment) => segment.live);
  return {
    segments,
    live,
    epoch: segments.reduce((highest, segment) => Math.max(highest, segment.epoch), -1),
    walPointers: distinctPointers(walPointers),
    legacyLosses,
    sideFiles: kept.sideFiles.sort(byName),
    orphans: orphans.sort(byName),
    cutAside: kept.cutAside.sort(byName),
    temporaries: kept.temporaries.sort(byName),
    foreign: foreign.sort(),
  };
}

interface SegmentFiles {
  readonly name: SegmentName;
  readonly stem: string;
  readonly files: Map<SegmentSuffix, NamedFile>;
}

/** Sorts segments and decides which are live: those with no higher epoch at or before their base offset. */
function classify(found: SegmentFiles[]): SegmentState[] {
  found.sort((a, b) => a.name.baseOffset - b.name.baseOffset || a.name.epoch - b.name.epoch);
  const dead = new Set<SegmentFiles>();
  let highest = -1; // among the preceding segments
  for (let i = 0; i < found.length; i++) {
    const { epoch, baseOffset } = found[i].name;
    const replaced = found[i + 1]?.name.baseOffset === baseOffset;
    if (epoch < highest || replaced) dead.add(found[i]);
    highest = Math.max(highest, epoch);
  }
  const next = new Map<SegmentFiles, SegmentName>();
  let behind: SegmentFiles | null = null;
  for (const segment of found.toReversed()) {
    if (dead.has(segment)) continue;
    if (behind !== null) next.set(segment, behind.name);
    behind = segment;
  }
  return found.map((segment) => describe(segment, !dead.has(segment), next.get(segment)));
}

function describe(segment: SegmentFiles, live: boolean, next: SegmentName | undefined): SegmentState {
  const { name: { epoch, baseOffset }, stem, files } = segment;
  return {
    epoch,
    baseOffset,
    stem,
    live,
    endOffset: next?.baseOffset ?? null,
    endedBy: next === undefined ? null : next.epoch > epoch ? "takeover" : "roll",
    isRemote: !files.has("log"),
    logBytes: files.get("log")?.size ?? 0,
    indexBytes: files.get("index")?.size ?? null,
    timeIndexBytes: files.get("timeindex")?.size ?? null,
    abortedIndexBytes: files.get("txnindex")?.size ?? null,
  };
}

/** The inverse of {@link cutAsideName}. Returns null for any other name. */
export function segmentOfCutAside(name: string): SegmentName | null {
  return parseSegmentFileName(/^(.+)\.cut-(0|[1-9][0-9]*)$/.exec(name)?.[1] ?? "");
}

function byName(a: NamedFile, b: NamedFile): number {
  return a.name < b.name ? -1 : a.name > b.name ? 1 : 0;
}

/** Formats a partition, for messages and as the key of a map: `orders/0`. */
export function partitionKey({ topic, partition }: { readonly topic: string; readonly partition: number }): string {
  return `${topic}/${partition}`;
}

/** Parses `topic/partition` from the right, since a topic may contain slashes. Returns null for other text. */
export function parsePartitionKey(key: string): { readonly topic: string; readonly partition: number } | null {
  const match = /^(.+)\/(0|[1-9][0-9]{0,9})$/s.exec(key);
  if (match === null) return null;
  const partition = Number(match[2]);
  return partition > 0x7fff_ffff ? null : { topic: match[1], partition };
}
