/**
 * Stores bytes in new objects, which are uploaded in the background with bounded memory. Each write returns an
 * *extent*: the object's key, a byte range in the object, and checksums.
 */

import { Mutex } from "../../base/async/mutex.ts";
import type { Random } from "../../base/clock.ts";
import { checksumsOf, type Extent } from "../../storage/remote/extent.ts";
import type { ObjectStore } from "../../storage/remote/object_store.ts";
import { SharedProgress } from "./progress.ts";

/** The size of the largest object. It needs no multipart upload, which would leave hidden parts if interrupted. */
export const OBJECT_BYTES = 4 << 20;
/** Extents below this size are collected in shared objects, called *packs*, of at most this size. */
export const PACK_BYTES = 1 << 20;

/** Fills a buffer completely. */
type Fill = (into: Uint8Array) => void | Promise<void>;

/**
 * Once an upload has filled a pack, records and metadata go into separate packs, so that the trees and stubs can be
 * read with few requests.
 */
export type PackKind = "records" | "metadata";

/** An extent is durable once {@link flush} has resolved. After a failed upload, every method throws its error. */
export class ObjectWriter {
  /** The keys of the objects that are durable. */
  readonly stored = new Set<string>();
  readonly #writing = new Mutex();
  readonly #uploads = new Set<Promise<void>>();
  readonly #spare: Uint8Array[] = [];
  readonly #packs = new Map<PackKind, { readonly key: string; readonly bytes: Uint8Array; length: number }>();
  #isLarge = false;
  #failure: unknown = null;

  constructor(
    private readonly store: ObjectStore,
    private readonly random: Random,
    private readonly progress: SharedProgress,
    private readonly uploadsAtOnce: number,
  ) {}

  /** Writes 1 to {@link OBJECT_BYTES} bytes. */
  write(length: number, fill: Fill, kind: PackKind = "records"): Promise<Extent> {
    return this.#writing.run(async () => {
      await this.#uploadsBelow(this.uploadsAtOnce);
      return await (length < PACK_BYTES
        ? this.#writePacked(length, fill, this.#isLarge ? kind : "records")
        : this.#writeAlone(length, fill));
    });
  }

  async flush(): Promise<void> {
    for (const kind of this.#packs.keys()) this.#closePack(kind);
    await this.#uploadsBelow(1);
  }

  async #writeAlone(length: number, fill: Fill): Promise<Extent> {
    const buffer = this.#spare.pop() ?? new Uint8Array(OBJECT_BYTES);
    const bytes = buffer.subarray(0, length);
    await fill(bytes);
    const extent = { key: this.#newKey(), position: 0, length, crcs: checksumsOf(bytes) };
    this.#upload(extent.key, bytes, () => this.#spare.push(buffer));
    return extent;
  }

  async #writePacked(length: number, fill: Fill, kind: PackKind): Promise<Extent> {
    if ((this.#packs.get(kind)?.length ?? 0) + length > PACK_BYTES) this.#closePack(kind);
    const pack = this.#packs.get(kind) ?? { key: this.#newKey(), bytes: new Uint8Array(PACK_BYTES), length: 0 };
    this.#packs.set(kind, pack);
    const position = pack.length;
    const bytes = pack.bytes.subarray(position, position + length);
    await fill(bytes);
    pack.length += length;
    return { key: pack.key, position, length, crcs: checksumsOf(bytes) };
  }

  #closePack(kind: PackKind): void {
    const { key, bytes, length } = this.#packs.get(kind)!;
    if (length > 0) this.#upload(key, bytes.subarray(0, length));
    this.#packs.delete(kind);
    this.#isLarge = true;
  }

  #newKey(): string {
    return `data/${this.random.uuid()}`;
  }

  #upload(key: string, bytes: Uint8Array, onStored?: () => void): void {
    const upload: Promise<void> = this.store.put(key, bytes).then(() => {
      this.stored.add(key);
      this.progress.uploaded(bytes.length);
      onStored?.();
    }, (error) => void (this.#failure ??= error)).finally(() => this.#uploads.delete(upload));
    this.#uploads.add(upload);
  }

  async #uploadsBelow(count: number): Promise<void> {
    while (this.#uploads.size >= count) await Promise.race(this.#uploads);
    if (this.#failure !== null) throw this.#failure;
  }
}
