/**
 * The files and folders of a simulated volume: the state that programs see, and the durable state.
 *
 * - A file's writes and truncations are pending, in order, until the file is synced.
 * - Changes of directory entries are pending until their folder is synced. A rename is atomic, and becomes durable with
 *   a sync of either folder. Pending changes of one name stay in order.
 * - If a crash loses a folder's own directory entry, it loses the folder's contents too.
 *
 * Any part of the pending changes may survive a crash; see {@link Volume.afterCrash}.
 */

import type { SeededRandom } from "./seeded_random.ts";

/** Unit in which a device writes: unsynced bytes are torn anywhere, or lost by the sector. */
export const SECTOR_BYTES = 512;

type Change =
  | { readonly kind: "write"; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: "truncate"; readonly size: number };

const NO_BYTES = new Uint8Array(0);

/** A growable byte buffer. */
class Content {
  #bytes = NO_BYTES;
  /** Copies share their bytes until they change, because a crash copies every file and few change afterwards. */
  #isShared = false;
  size = 0;

  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.size);
  }

  apply(change: Change): void {
    if (this.#isShared) this.#bytes = this.#bytes.slice();
    this.#isShared = false;
    if (change.kind === "truncate") return this.#resize(change.size);
    if (change.bytes.byteLength === 0) return;
    const end = change.position + change.bytes.byteLength;
    if (end > this.size) this.#resize(end);
    this.#bytes.set(change.bytes, change.position);
  }

  copy(): Content {
    const copy = new Content();
    copy.#bytes = this.#bytes;
    copy.size = this.size;
    copy.#isShared = this.#isShared = true;
    return copy;
  }

  #resize(size: number): void {
    if (size < this.size) this.#bytes.fill(0, size, this.size);
    if (size > this.#bytes.byteLength) {
      const grown = new Uint8Array(Math.max(size, 2 * this.#bytes.byteLength));
      grown.set(this.#bytes);
      this.#bytes = grown;
    }
    this.size = size;
  }
}

/** A file's contents, like an inode: open handles keep it usable after an unlink. */
export class FileNode {
  static #count = 0;
  readonly kind = "file";
  identity = String(FileNode.#count++);
  modifiedMs = 0;
  /** Syncs that failed so far. */
  failedSyncs = 0;
  /** Whether an unfinished write may destroy a whole sector, with the bytes beside it that were synced. */
  tearsSectors = false;
  /** For each open handle, the folder of the link through which it was opened. Windows guards only that folder. */
  readonly openedIn = new Map<object, FolderNode>();
  #current = new Content();
  #stable = new Content();
  #waiting: Change[] = [];
  #settled = 0;

  get size(): number {
    return this.#current.size;
  }

  get bytes(): Uint8Array {
    return this.#current.bytes;
  }

  /** The number of changes so far, all of which a sync that starts now must cover. */
  get changes(): number {
    return this.#settled + this.#waiting.length;
  }

  write(position: number, bytes: Uint8Array): void {
    this.#change({ kind: "write", position, bytes: bytes.slice() });
  }

  truncate(size: number): void {
    this.#change({ kind: "truncate", size });
  }

  /** Makes the first `count` changes durable, except those that a failed sync has lost. */
  settle(count: number): void {
    for (const change of this.#take(count)) this.#stable.apply(change);
  }

  /**
   * Simulates a failed sync: a random part of the first `count` changes becomes durable, and no later sync writes the
   * rest. Reads still see all changes, as from the page cache, unless `forget` is set.
   */
  lose(count: number, random: SeededRandom, forget: boolean): void {
    this.failedSyncs++;
    keepPart(this.#stable, this.#take(count), random);
    if (!forget) return;
    this.#current = this.#stable.copy();
    for (const change of this.#waiting) this.#current.apply(change);
  }

  /** The file after a crash. */
  afterCrash(random: SeededRandom): FileNode {
    const left = new FileNode();
    left.identity = this.identity;
    left.#stable = this.#stable.copy();
    keepPart(left.#stable, this.#waiting, random);
    if (this.tearsSectors) { for (const change of this.#waiting) tearSectors(left.#stable, change, random); }
    left.#current = left.#stable.copy();
    left.modifiedMs = this.modifiedMs;
    return left;
  }

  #change(change: Change): void {
    this.#current.apply(change);
    this.#waiting.push(change);
  }

  /** Removes and returns the changes among the first `count` that are still pending. */
  #take(count: number): Change[] {
    const taken = this.#waiting.splice(0, Math.max(0, count - this.#settled));
    this.#settled += taken.length;
    return taken;
  }
}

/** Applies a random part of `changes` to `stable`: none, all, a prefix that ends in a torn write, or some sectors. */
function keepPart(stable: Content, changes: readonly Change[], random: SeededRandom): void {
  const way = random.pick(["none", "all", "prefix", "prefix", "sectors"] as const);
  if (way === "none") return;
  const whole = way === "prefix" ? random.below(changes.length + 1) : changes.length;
  for (const [i, change] of changes.entries()) {
    if (way === "sectors") keepSectors(stable, change, random);
    else if (i < whole) stable.apply(change);
    else if (i === whole && change.kind === "write") {
      stable.apply({ ...change, bytes: change.bytes.subarray(0, random.below(change.bytes.byteLength + 1)) });
    }
  }
}

/** May fill the sector in which a write begins with other bytes. */
function tearSectors(stable: Content, change: Change, random: SeededRandom): void {
  if (change.kind !== "write" || change.position >= stable.size || !random.chance(0.25)) return;
  const position = change.position - change.position % SECTOR_BYTES;
  const bytes = new Uint8Array(Math.min(SECTOR_BYTES, stable.size - position)).fill(random.below(256));
  stable.apply({ kind: "write", position, bytes });
}

function keepSectors(stable: Content, change: Change, random: SeededRandom): void {
  if (change.kind === "truncate") {
    if (random.chance(0.5)) stable.apply(change);
    return;
  }
  const { position, bytes } = change;
  const end = position + bytes.byteLength;
  // The new file size may be durable without the data, which then reads as zeros.
  if (random.chance(0.5) && end > stable.size) stable.apply({ kind: "truncate", size: end });
  for (let from = position; from < end;) {
    const to = Math.min(end, from - from % SECTOR_BYTES + SECTOR_BYTES);
    if (random.chance(0.6)) {
      stable.apply({ kind: "write", position: from, bytes: bytes.subarray(from - position, to - position) });
    }
    from = to;
  }
}

/** A folder's entries: `current` as programs see them, and `stable` as they are on durable storage. */
export class FolderNode {
  readonly kind = "folder";
  modifiedMs = 0;
  /** Whether the folder was removed. A rename keeps its handles valid. */
  isRemoved = false;
  readonly current = new Map<string, Node>();
  readonly stable = new Map<string, Node>();
}

export type Node = FileNode | FolderNode;

/** The location of a directory entry, which need not exist. */
export interface Place {
  readonly folder: FolderNode;
  readonly name: string;
}

/** A creation (only `to`), removal (only `from`) or rename (both) that is not durable until a folder is synced. */
interface NameChange {
  readonly node: Node;
  readonly from: Place | null;
  readonly to: Place | null;
}

export class Volume {
  readonly root: FolderNode;
  #waiting: NameChange[] = [];

  constructor(root = new FolderNode()) {
    this.root = root;
  }

  /** The node at a path; null when there is none. */
  find(path: string): Node | null {
    let node: Node | undefined = this.root;
    // Splitting the path into an array took up to a tenth of a simulation.
    for (let start = 0, end; start < path.length; start = end + 1) {
      end = path.indexOf("/", start);
      if (end < 0) end = path.length;
      const name = path.slice(start, end);
      if (name === "" || name === ".") continue;
      if (node === undefined || node.kind === "file") return null;
      node = node.current.get(name);
    }
    return node ?? null;
  }

  /** Splits a path into its parent folder and last component. Returns null if the parent does not exist. */
  place(path: string): Place | null {
    const slash = path.lastIndexOf("/");
    const name = path.slice(slash + 1);
    if (name === "" || name === ".") return slash < 0 ? null : this.place(path.slice(0, slash));
    const folder = this.find(path.slice(0, slash + 1));
    return folder?.kind === "folder" ? { folder, name } : null;
  }

  link(to: Place, node: Node): void {
    this.#change({ node, from: null, to });
  }

  unlink(from: Place): void {
    this.#change({ node: from.folder.current.get(from.name)!, from, to: null });
  }

  rename(from: Place, to: Place): void {
    this.#change({ node: from.folder.current.get(from.name)!, from, to });
  }

  /** Syncs a folder: makes its pending entry changes durable, with the earlier changes that they depend on. */
  settle(folder: FolderNode): void {
    this.#keep(this.#waiting.map(({ from, to }) => from?.folder === folder || to?.folder === folder));
  }

  /** Returns the volume after a crash: the durable state, plus a random part of the pending changes. */
  afterCrash(random: SeededRandom): Volume {
    const way = random.pick(["none", "all", "prefix", "any"] as const);
    const whole = random.below(this.#waiting.length + 1);
    this.#keep(this.#waiting.map((_, i) => {
      if (way === "prefix") return i < whole;
      return way === "all" || (way === "any" && random.chance(0.5));
    }));
    return new Volume(copyOf(this.root, random) as FolderNode);
  }

  /** The total size of all files that are not unlinked. */
  usedBytes(): number {
    return bytesBelow(this.root);
  }

  #change(change: NameChange): void {
    const { folder, name } = change.to ?? change.from!;
    const unlinked = folder.current.get(name);
    if (unlinked?.kind === "folder") unlinked.isRemoved = true;
    apply(change, "current");
    this.#waiting.push(change);
  }

  /** Makes the marked pending changes durable, along with earlier changes of the same names. */
  #keep(marked: boolean[]): void {
    const waiting = this.#waiting;
    for (let i = waiting.length - 1; i > 0; i--) {
      if (!marked[i]) continue;
      for (let j = 0; j < i; j++) marked[j] ||= shareName(waiting[i], waiting[j]);
    }
    for (const [i, change] of waiting.entries()) if (marked[i]) apply(change, "stable");
    this.#waiting = waiting.filter((_, i) => !marked[i]);
  }
}

function apply({ node, from, to }: NameChange, view: "current" | "stable"): void {
  from?.folder[view].delete(from.name);
  to?.folder[view].set(to.name, node);
}

function shareName(a: NameChange, b: NameChange): boolean {
  return [a.from, a.to].some((p) => p !== null && [b.from, b.to].some((q) => isSame(p, q)));
}

function isSame(a: Place, b: Place | null): boolean {
  return b !== null && a.folder === b.folder && a.name === b.name;
}

function copyOf(node: Node, random: SeededRandom): Node {
  if (node.kind === "file") return node.afterCrash(random);
  const copy = new FolderNode();
  copy.modifiedMs = node.modifiedMs;
  for (const [name, child] of node.stable) {
    const left = copyOf(child, random);
    copy.current.set(name, left);
    copy.stable.set(name, left);
  }
  return copy;
}

function bytesBelow(node: Node): number {
  if (node.kind === "file") return node.size;
  let bytes = 0;
  for (const child of node.current.values()) bytes += bytesBelow(child);
  return bytes;
}
