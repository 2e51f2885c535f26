/** Uploads one broker's entries of an incremental backup, with bounded memory. */

import { EntryKind, type Part, PartBuffer, partOf } from "../../../backup/increments/increment.ts";
import { OBJECT_BYTES } from "../../../backup/repository/object_writer.ts";
import type { Stores } from "../../../backup/store_work.ts";
import { settleAll } from "../../../base/async/settle_all.ts";
import type { Random } from "../../../base/clock.ts";
import { FULL_SIZES } from "../../../config/memory_plan.ts";

interface PartWriterOptions {
  readonly stores: Stores;
  readonly random: Random;
  /** Returns the repository. Called only if a part has to be uploaded. */
  url(): string;
  /** Of the incremental backup. */
  readonly key: string;
  /** How many uploads may be in flight. */
  readonly partsAtOnce?: number;
}

/** Methods throw the `StoreError` of any upload so far. */
export class PartWriter {
  readonly #buffer = new PartBuffer();
  readonly #parts: Part[] = [];
  readonly #uploads: Promise<unknown>[] = [];

  constructor(private readonly options: PartWriterOptions) {}

  /** Copies `bytes`. Returns a promise if the caller must wait before it adds more. */
  add(kind: EntryKind, index: number, bytes: Uint8Array): Promise<unknown> | undefined {
    if (this.#buffer.length > 0 && this.#buffer.length + bytes.length > OBJECT_BYTES) this.#upload();
    this.#buffer.add(kind, index, bytes);
    const { partsAtOnce = FULL_SIZES.partsAtOnce } = this.options;
    return this.#uploads.at(-partsAtOnce);
  }

  /**
   * Resolves when the parts are durable. A small remainder goes into the incremental backup's own object, which saves a
   * request.
   */
  async finish(maxInlineBytes: number): Promise<{ parts: Part[]; inline: Uint8Array }> {
    if (this.#buffer.length > maxInlineBytes) this.#upload();
    await settleAll(this.#uploads);
    return { parts: this.#parts, inline: this.#buffer.take() };
  }

  #upload(): void {
    const { stores, random, url, key } = this.options;
    const bytes = this.#buffer.take();
    const part = partOf(`${key}.${random.uuid()}`, bytes);
    const upload = Promise.try(() => stores.create(url(), part.key, bytes));
    upload.catch(() => {});
    this.#parts.push(part);
    this.#uploads.push(upload);
  }
}
