/**
 * The one way to keep a small file on the volume: a JSON object with a checksum, replaced atomically.
 *
 * State that nothing else on the volume can restore also has a copy, `<name>.copy`. The file is replaced first, and is
 * authoritative while it is valid. Both are durable before a write resolves, so the copy never lacks an acknowledged
 * change.
 */

import { Buffer } from "node:buffer";
import { exactJson, parseExactJson } from "../../base/int64.ts";
import { isTemporaryName } from "../../partition_state.ts";
import { folderOf, readIfExists, replaceFiles, type Replacement } from "./atomic_replace.ts";
import { type Disk, DiskError, isHung } from "./disk.ts";
import { CHECKSUM_KEY, withChecksum, withoutChecksum } from "./json_checksum.ts";
import { listIfExists } from "./list_if_exists.ts";

/** The result of reading a file, which may be missing or damaged. */
export type Content<T> =
  | { readonly kind: "present"; readonly value: T }
  | { readonly kind: "missing"; readonly value?: undefined }
  | { readonly kind: "damaged"; readonly value?: undefined; readonly why: string };

/** Replaces files of one folder durably: a fence, or the result of {@link unfenced}. */
export interface FileReplacer {
  replace(files: readonly Replacement[]): Promise<void>;
}

/**
 * Returns a replacer that checks no ownership. Only for files that no other process uses yet, or for which a late write
 * by a former owner does no harm.
 */
export function unfenced(disk: Disk): FileReplacer {
  return { replace: (files) => replaceFiles(disk, files) };
}

/** Returns the bytes of a compact file, for a value that is captured now and written later. */
export function compactJson(value: object): Uint8Array {
  return withChecksum([encoder.encode(JSON.stringify(value).slice(0, -1))]);
}

/** A file exists, but its content is invalid. */
export class DamagedFileError extends Error {
  override readonly name = "DamagedFileError";

  constructor(readonly path: string, why: string) {
    super(`${path}: invalid file content (${why})`);
  }
}

export interface JsonFileOptions {
  readonly hasCopy?: boolean;
  /** Whether only the file's owner may read it. */
  readonly isPrivate?: boolean;
  /** Whether to write without indentation, for files that may be large. */
  readonly isCompact?: boolean;
  /** Whether integers from 2⁵³ on are bigints. */
  readonly hasInt64?: boolean;
}

interface Version<T> {
  readonly bytes: Uint8Array;
  readonly value: T;
}

/**
 * How often a missing file is read again while its folder suggests that the file is being replaced. Bounded, because a
 * temporary file left by a crash gives the same impression.
 */
const REREADS = 20;
/** The names that NFS and FUSE give to a file that is replaced or removed while open. */
const SILLY_RENAMED = /^\.(nfs[0-9a-f]+|fuse_hidden[0-9a-f]+)$/i;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

/** One file, and its copy if it has one. Every asynchronous method throws {@link DiskError}. */
export class JsonFile<T> {
  /** The file's path, followed by that of the copy. */
  readonly paths: readonly string[];
  #last: Version<T> | null = null;
  /** The version that is being written. A concurrent read may find its bytes on the volume before the write returns. */
  #writing: Version<T> | null = null;

  /** @param parse validates the object, and throws if it is invalid */
  constructor(
    private readonly disk: Pick<Disk, "readFile" | "list">,
    readonly path: string,
    private readonly parse: (json: Record<string, unknown>) => T,
    private readonly options: JsonFileOptions = {},
  ) {
    this.paths = options.hasCopy ? [path, `${path}.copy`] : [path];
  }

  /** Reads the file, or else its copy. The value is the same object as long as the bytes are unchanged. */
  async read(): Promise<Content<T>> {
    const [path, copyPath] = this.paths;
    if (copyPath === undefined) return await this.#read(path);
    const content = await this.#read(path).catch(async (error) => {
      if (!(error instanceof DiskError) || isHung(error)) throw error;
      const copy = await this.#read(copyPath);
      if (copy.kind === "present") return copy;
      throw error;
    });
    if (content.kind === "present") return content;
    const copy = await this.#read(copyPath);
    return copy.kind === "missing" ? content : copy;
  }

  /** For callers that cannot continue after damage. Null if the file is missing. @throws {DamagedFileError} */
  async readOrThrow(): Promise<T | null> {
    const content = await this.read();
    if (content.kind === "damaged") throw new DamagedFileError(this.path, content.why);
    return content.value ?? null;
  }

  /**
   * Replaces the content; durable when it resolves. Reading that content back returns `value` itself.
   * @param files the {@link replacements} of `value`, if the caller has encoded them already
   */
  async write(fence: FileReplacer, value: T, files = this.replacements(value)): Promise<void> {
    const version = this.#writing = { bytes: files[0].bytes, value };
    await fence.replace(files).finally(() => this.#writing = null);
    this.#last = version;
  }

  /** Returns what {@link write} would write, for callers that replace several files together. */
  replacements(value: T): Replacement[] {
    const bytes = this.encode(value);
    return this.paths.map((path) => ({ path, bytes, isPrivate: this.options.isPrivate }));
  }

  /**
   * If the file and its copy disagree, returns the path to rewrite: that of the copy if the file is valid, otherwise
   * that of the file. Returns null if they agree, or if neither is valid.
   */
  async findRestorable(): Promise<string | null> {
    const file = await this.#read(this.paths[0]);
    const copy = await this.#read(this.paths[1]);
    return file.value === copy.value ? null : this.paths[file.kind === "present" ? 1 : 0];
  }

  protected encode(value: T): Uint8Array {
    const indent = this.options.isCompact ? 0 : 2;
    const text = this.options.hasInt64 ? exactJson(value, indent) : JSON.stringify(value, null, indent);
    return withChecksum([encoder.encode(text.slice(0, -1).trimEnd())]);
  }

  protected decode(bytes: Uint8Array): Content<T> {
    const checked = withoutChecksum(bytes);
    let json;
    try {
      const text = checked === null ? decoder.decode(bytes) : `${decoder.decode(checked)}}`;
      json = this.options.hasInt64 ? parseExactJson(text) : JSON.parse(text);
    } catch {
      return { kind: "damaged", why: "not JSON" };
    }
    if (typeof json !== "object" || json === null || Array.isArray(json)) {
      return { kind: "damaged", why: "not a JSON object" };
    }
    if (checked === null && CHECKSUM_KEY in json) return { kind: "damaged", why: "wrong checksum" };
    try {
      return { kind: "present", value: this.parse(json) };
    } catch {
      return { kind: "damaged", why: "fields are missing or out of range" };
    }
  }

  async #read(path: string): Promise<Content<T>> {
    let bytes = await readIfExists(this.disk, path);
    for (let rereads = 0; bytes === null; rereads++) {
      if (rereads === REREADS || !await this.#mayBeHidden(path)) return { kind: "missing" };
      bytes = await readIfExists(this.disk, path);
    }
    const known = [this.#last, this.#writing].find((one) => one !== null && Buffer.compare(one.bytes, bytes) === 0);
    if (known) return { kind: "present", value: known.value };
    const content = this.decode(bytes);
    if (content.kind === "present") this.#last = { bytes, value: content.value };
    return content;
  }

  /**
   * Returns whether a file that was not found may exist after all. A network volume caches that a name was missing, and
   * briefly renames an open file away before replacing it.
   */
  async #mayBeHidden(path: string): Promise<boolean> {
    const own = path.slice(path.lastIndexOf("/") + 1);
    return (await listIfExists(this.disk, folderOf(path))).some(({ name }) =>
      name === own || SILLY_RENAMED.test(name) || (name.startsWith(`.${own}.`) && isTemporaryName(name))
    );
  }
}
