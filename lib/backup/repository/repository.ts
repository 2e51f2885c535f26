/**
 * A *repository* holds the backups of one cluster, and refers to nothing outside itself:
 *
 *     backups/<id>.json    a backup: its time and its root tree; written last
 *     increments/…         what has changed since, see `../increments/increment.ts`
 *     promotions/…         which site owns the repository, see `promotions.ts`
 *     erasures/…           the records that no restore may serve, see `erasure_sync.ts`
 *     pins/<name>.json     a copy of a backup's file, which keeps its objects for another cluster; see `../pins.ts`
 *     pins/<name>.all      the same for all objects
 *     claims/<n>-<uuid>    empty; shows which data folder may delete, see `ownership.ts`
 *     data/<uuid>          up to 4 MiB of one file, or a *pack* of small extents
 *     trimmed/<uuid>       in place of a pack of which only a part is still used, see `trimmed_packs.ts`
 *
 * As in Git, a *tree* lists the files and trees of one folder, and backups share all that has not changed. A segment's
 * .log file is listed as its stub, so a restore only has to write out the trees' files.
 *
 * An *extent* is a range of bytes in a `data/` object. A *stub* is a `.remote` file that lists the extents of a
 * segment, so that a broker can read the segment from the object store.
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { gunzipSync } from "node:zlib";
import * as z from "zod";
import { mapLimited } from "../../base/async/map_limited.ts";
import { extentSchema, readExtent } from "../../storage/remote/extent.ts";
import {
  ignoreLost,
  isLost,
  LostObjectError,
  type ObjectStore,
  StoreError,
} from "../../storage/remote/object_store.ts";
import { checkedRecordsSchema, type Stub, stubSchema } from "../../storage/remote/stub.ts";
import { withoutChecksum } from "../../volume/disk/json_checksum.ts";
import { fileKey, Mirror } from "./mirror.ts";
import { promotionKey, type SwitchObjects, switchSchemas } from "./promotions.ts";

/** Requests for small extents that run at a time. */
export const REQUESTS_AT_ONCE = 16;

export const PINS_ALL = ".all";

const nodeSchema = z.object({
  /** `.`, `..` and slashes are rejected, so that a backup cannot make a restore write outside its folder. */
  name: z.string().regex(/^(?!\.\.?$)[^/\\]*$/),
  /** A tree's content is a gzipped JSON array of nodes. */
  isTree: z.literal(true).optional(),
  /** The hash of the content; see {@link hashOf}. */
  hash: z.string().regex(/^[\w-]+$/),
  /** A very small content, in base64. There are no extents then. */
  inline: z.string().optional(),
  extents: z.array(extentSchema),
  /**
   * The attributes of the file that this node was made from. The next backup need not read a file that still has them.
   */
  source: z.object({ size: z.int(), modifiedMs: z.number(), identity: z.string().optional() }).optional(),
  /** Only for a stub: the result of checking the segment's batches. */
  records: checkedRecordsSchema.optional(),
});
/** A file or tree. */
export type TreeNode = z.infer<typeof nodeSchema>;

export const summarySchema = z.object({
  /** Sorts in the order in which the backups were made. */
  id: z.string().regex(/^[\w.-]+$/),
  /** The backup holds everything that was acknowledged before this wall-clock time. */
  takenMs: z.number(),
  /** The total size of all segments. */
  bytes: z.int(),
});
export type BackupSummary = z.infer<typeof summarySchema>;

/** Where a base backup lies in the sequence of incremental backups. */
const chainPlaceSchema = z.object({
  /** The repository's original name. Each incremental backup repeats it, so an object from elsewhere is detected. */
  origin: z.string(),
  /** The number of the last incremental backup that was taken before the base backup. */
  after: z.int(),
  /**
   * The IDs of unconfirmed attempts to write incremental backup `after + 1`. Such an attempt may still reach the object
   * store. Its content is older than the base backup, so a restore must not end there.
   */
  earlierIds: z.array(z.string()),
});
export type ChainPlace = z.infer<typeof chainPlaceSchema>;

/** The `formatVersion` of a backup's manifest. Format 2 differs only in that its reader must apply all of `erasures/`. */
export const BACKUP_FORMAT = 2;
export const FIRST_BACKUP_FORMAT = 1;

export const backupSchema = summarySchema.extend({
  formatVersion: z.int(),
  root: nodeSchema,
  /** This backup's position among the incremental backups. Absent in version 0.1.0, which had none. */
  chain: chainPlaceSchema.optional(),
  /** The URLs of the repositories that the cluster has come from, oldest first. Version 0.1.0 did not record them. */
  ancestors: z.array(z.string()).optional(),
});
export type Backup = z.infer<typeof backupSchema>;

/** A backup and its repository. */
export interface FoundBackup extends Backup {
  readonly url: string;
}

export function backupKey(id: string): string {
  return `backups/${id}.json`;
}

/** Returns the time in a backup's ID, in wall-clock ms and rounded down to seconds. */
export function timeOfBackup(id: string): number {
  const [, year, month, day, hour, minute, second] = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)/.exec(id) ?? [];
  return Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`) || 0;
}

/** Returns 132 bits of SHA-256. A CRC would not do: files that end with their own CRC can all have the same CRC. */
export function hashOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("base64url").slice(0, 22);
}

/** Reads the objects of a repository, and verifies their checksums. Every method throws {@link StoreError}. */
export class Repository {
  /** Cached contents, by {@link locationOf}: those used since the last {@link age}, and those of the period before. */
  #recent = new Map<string, Uint8Array>();
  #older = new Map<string, Uint8Array>();
  readonly #parsed = new WeakMap<Uint8Array, ReadonlyMap<string, TreeNode>>();

  /** @param objectsAtOnce how many whole objects a reader or writer may hold */
  constructor(readonly store: ObjectStore, readonly mirror: Mirror | undefined, readonly objectsAtOnce: number) {}

  /** Lists a folder of the object store and of the mirror; see `ObjectStore.list`. */
  async list(folder: string, after?: string): Promise<string[]> {
    const mirrored = await this.mirror?.objects.list(folder, after) ?? [];
    return [...new Set([...await this.store.list(folder, after), ...mirrored])].sort();
  }

  /** Returns the IDs of the backups of all timelines, oldest first. */
  async ids(): Promise<string[]> {
    return (await this.list("backups/")).flatMap((name) => /^([^.].*)\.json$/.exec(name)?.[1] ?? []);
  }

  /** Reads an object of `promotions/`. Resolves to undefined if that is missing, damaged or another timeline's. */
  async switchObject<Kind extends keyof SwitchObjects>(number: number, kind: Kind) {
    const json = await this.json(promotionKey(number, kind)).catch(ignoreLost);
    const isMisplaced = json?.timeline !== undefined && (json.timeline.number ?? json.timeline) !== number;
    return isMisplaced ? undefined : switchSchemas[kind].safeParse(json).data as SwitchObjects[Kind] | undefined;
  }

  /** Reads an object that `compactJson` has made. The mirror's copy stands in for a lost object. */
  async json(key: string) {
    const read = async (store: ObjectStore) => {
      const body = withoutChecksum(await store.get(key));
      if (body === null) throw new LostObjectError("damaged", `${store.url}/${key}`, "wrong checksum");
      return JSON.parse(`${Buffer.from(body)}}`);
    };
    return await read(this.store).catch(async (error) => {
      const mirrored = isLost(error) && this.mirror && await read(this.mirror.objects).catch(ignoreLost);
      return mirrored || Promise.reject(error);
    });
  }

  /** Returns the keys of the data objects. @param archived gets the keys of those in an archive storage class */
  async objects(archived?: Set<string>): Promise<Set<string>> {
    const names = await this.store.list("data/", undefined, (name) => archived?.add(`data/${name}`));
    return new Set(names.map((name) => `data/${name}`));
  }

  /** Returns the key of the object that an error is about. */
  keyOf({ path }: LostObjectError): string {
    return path.slice(this.store.url.length + 1);
  }

  /** Reads a backup or a pin. */
  async backup(key: string): Promise<Backup> {
    const url = `${this.store.url}/${key}`;
    const json = await this.json(key);
    const isMisplaced = key.startsWith("backups/") && key !== backupKey(json.id);
    if (isMisplaced) throw new LostObjectError("damaged", url, "it has the content of another object");
    if ([FIRST_BACKUP_FORMAT, BACKUP_FORMAT].includes(json.formatVersion)) return backupSchema.parse(json);
    throw new StoreError("unavailable", url, `this kaas does not know formatVersion ${json.formatVersion}`);
  }

  async content({ hash, inline, extents }: TreeNode): Promise<Uint8Array> {
    if (inline !== undefined) return Buffer.from(inline, "base64");
    const mirrored = await this.mirror?.objects.get(fileKey(hash)).catch(ignoreLost);
    if (mirrored && hashOf(mirrored) === hash) return mirrored;
    return Buffer.concat(await Array.fromAsync(extents, (extent) => readExtent(this.store, extent)));
  }

  /** Returns a tree's nodes by name. */
  async tree(node: TreeNode): Promise<ReadonlyMap<string, TreeNode>> {
    const content = await this.cached(node);
    const known = this.#parsed.get(content);
    if (known !== undefined) return known;
    const nodes = z.array(nodeSchema).parse(JSON.parse(gunzipSync(content).toString()));
    const byName = new Map(nodes.map((node) => [node.name, node]));
    // Keep the parsed form of trees that have subtrees: there are few, and each lookup of a partition passes them.
    if (nodes.some(({ isTree }) => isTree)) this.#parsed.set(content, byName);
    return byName;
  }

  /**
   * Reads a stub, and adds this repository's URL. Stubs are stored without a URL, so that a repository can be moved.
   */
  async stub(node: TreeNode): Promise<Stub> {
    const stored = JSON.parse(Buffer.from(await this.cached(node)).toString());
    return stubSchema.parse({ ...stored, url: this.store.url, records: node.records });
  }

  /** Returns the node at a slash-separated path below `root`. */
  async find(root: TreeNode, path: string): Promise<TreeNode | undefined> {
    let node: TreeNode | undefined = root;
    for (const step of path.split("/")) node = node && (await this.tree(node)).get(step);
    return node;
  }

  /**
   * Visits `root` and all below it, parents first. Paths are empty or begin with a slash.
   * @param visit resolves to false to skip a tree's nodes
   */
  async walk(root: TreeNode, visit: (node: TreeNode, path: string) => Promise<boolean | void>): Promise<void> {
    for (let level = [{ node: root, path: "" }]; level.length > 0;) {
      level = (await mapLimited(level, REQUESTS_AT_ONCE, async ({ node, path }) => {
        const below = await visit(node, path) !== false && node.isTree ? [...(await this.tree(node)).values()] : [];
        return below.map((node) => ({ node, path: `${path}/${node.name}` }));
      })).flat();
    }
  }

  /** Puts a node's content into the cache, so that {@link cached} need not download it. */
  remember(node: TreeNode, content: Uint8Array): void {
    if (node.extents.length > 0) this.#recent.set(locationOf(node), content);
  }

  /** Drops from the cache what has not been used since the previous call. */
  age(): void {
    this.#older = this.#recent;
    this.#recent = new Map();
  }

  /** Like {@link content}, but through the cache. For what each backup reads again: trees, stubs and images. */
  async cached(node: TreeNode): Promise<Uint8Array> {
    const location = locationOf(node);
    const content = this.#recent.get(location) ?? this.#older.get(location) ?? await this.content(node);
    this.remember(node, content);
    return content;
  }
}

/** Returns a key made of a node's content hash, and the object and position at which that content begins. */
export function locationOf({ hash, extents }: TreeNode): string {
  return `${hash} ${extents[0]?.key} ${extents[0]?.position}`;
}
