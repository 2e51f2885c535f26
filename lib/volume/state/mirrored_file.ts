/**
 * A small JSON file with a copy, `<name>.copy`, for state that cannot be derived from anything else on the volume.
 *
 * The file is replaced first, and is authoritative while it is valid. The copy is read if the file is missing,
 * damaged or unreadable. Both are durable before a change is answered, so the copy never lacks an answered change.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { DamagedFileError, JsonFile, replaceFiles, type Replacement, writeSynced } from "../disk/atomic_replace.ts";
import { encodeChecked } from "../disk/checked_text.ts";
import { type Disk, DiskError, isHung } from "../disk/disk.ts";
import type { ChangeLock, Fence } from "./change_lock.ts";

/** The content of a file. `"damaged"` means that it exists, but is invalid and has no valid copy. */
export type Content<T> = { readonly value: T; readonly text: string } | "missing" | "damaged";

/** A file and its copy. Every method throws `DiskError`. */
export class MirroredFile<T> {
  readonly #copy: string;
  /** One reader per path. Each skips parsing unchanged content, since files of megabytes are polled. */
  readonly #readers: Record<string, JsonFile<Content<T>>> = {};

  /**
   * @param parse validates the content, and throws if it is invalid
   * @param clock for a file that is polled; see {@link JsonFile}
   */
  constructor(
    private readonly disk: Disk,
    readonly path: string,
    private readonly parse: (json: unknown, text: string) => T,
    private readonly isPrivate = false,
    private readonly clock?: Clock,
  ) {
    this.#copy = `${path}.copy`;
  }

  /** Reads the file, or else its copy. */
  async read(): Promise<Content<T>> {
    const content = await this.#read(this.path).catch(async (error) => {
      if (!(error instanceof DiskError) || isHung(error)) throw error;
      const copy = await this.#read(this.#copy);
      if (typeof copy === "object") return copy;
      throw error;
    });
    if (typeof content === "object") return content;
    const copy = await this.#read(this.#copy);
    return copy === "missing" ? content : copy;
  }

  /** Durably replaces the file and its copy. For a file that is not shared yet, pass the disk as the fence. */
  write(fence: Pick<Fence, "rename">, text: string): Promise<void> {
    return replaceFiles(this.disk, this.#filesWith(text), undefined, fence);
  }

  /** Creates the file and its copy in an unpublished folder. They are durable once the folder is synced. */
  async create(text: string): Promise<void> {
    await settleAll(this.#filesWith(text).map((file) => writeSynced(this.disk, file.path, file)));
  }

  #filesWith(text: string): Replacement[] {
    const bytes = encodeChecked(text);
    return [this.path, this.#copy].map((path) => ({ path, bytes, isPrivate: this.isPrivate }));
  }

  /** Restores the file or its copy from the other if they differ. `key` is the file's key in the change lock. */
  async repair(lock: ChangeLock, key: string, logger: Pick<Logger, "warn">): Promise<void> {
    const [file, copy] = [textOf(await this.#read(this.path)), textOf(await this.#read(this.#copy))];
    if (file === copy) return;
    await lock.run(key, async (fence) => {
      const text = textOf(await this.read());
      if (text === null) return;
      if (textOf(await this.#read(this.path)) === null) {
        logger.warn("restoring a file from its copy", { file: this.path });
      }
      await this.write(fence, text);
    });
  }

  async #read(path: string): Promise<Content<T>> {
    try {
      const parse = (json: unknown, text: string) => ({ value: this.parse(json, text), text });
      this.#readers[path] ??= new JsonFile(this.disk, path, parse, this.clock);
      return await this.#readers[path].read() ?? "missing";
    } catch (error) {
      if (error instanceof DamagedFileError) return "damaged";
      throw error;
    }
  }
}

function textOf(content: Content<unknown>): string | null {
  return typeof content === "object" ? content.text : null;
}
