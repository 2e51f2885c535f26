/**
 * `__cluster/erasures/`: a file for each erasure in each partition, which never changes and outlives its topic. Whatever is
 * made from a snapshot, a deleted topic or a backup takes its list of erased records from here.
 *
 * They go by the topic's name, because a topic gets a new ID each time that it comes back.
 */

import { createHash } from "node:crypto";
import * as z from "zod";
import { mapLimited } from "../../base/async/map_limited.ts";
import {
  erasedFile,
  joined,
  type RecordList,
  recordListSchema,
  toReapply,
} from "../../storage/side_files/erased_records.ts";
import { readManifest } from "../../storage/side_files/manifest.ts";
import type { Disk, ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { clusterPath } from "../../volume/layout.ts";

const FILES_AT_ONCE = 16;

export const erasureSchema = recordListSchema.extend({ topic: z.string(), partition: z.int().min(0) });
export type Erasure = Readonly<z.infer<typeof erasureSchema>>;

/** Returns the same name for the same erasure, so that repeating one adds no file. */
export function erasureName({ topic, partition, offsets, stamps }: Erasure): string {
  return `${hashOf(topic)}-${hashOf(JSON.stringify([partition, offsets, stamps]))}.json`;
}

export function isErasureName(name: string): boolean {
  return /^[0-9a-f]{32}-[0-9a-f]{32}\.json$/.test(name);
}

/** Methods resolve when their change is durable, and throw `DiskError` or `DamagedFileError`. */
export class Erasures {
  readonly #folder: string;

  constructor(private readonly disk: Disk, dataFolder: string) {
    this.#folder = clusterPath(dataFolder, "erasures");
  }

  /** Returns the names of a topic's files; by default of all. */
  async names(topic?: string): Promise<string[]> {
    const names = (await listIfExists(this.disk, this.#folder)).map(({ name }) => name.replace(/\.copy$/, ""));
    return [...new Set(names)].filter((name) => isErasureName(name) && name.startsWith(topic ? hashOf(topic) : ""));
  }

  async read(names: readonly string[]): Promise<Erasure[]> {
    const all = await mapLimited(names, FILES_AT_ONCE, (name) => fileAt(this.disk, this.#folder, name).readOrThrow());
    return all.filter((one) => one !== null);
  }

  async listOf(topic: string, index: number): Promise<RecordList> {
    const all = await this.read(await this.names(topic));
    return joined(all.filter(({ partition }) => partition === index), { firstOffset: 0, endOffset: Infinity });
  }

  async add(erasures: readonly Erasure[]): Promise<void> {
    const { disk } = this;
    if (erasures.length > 0) await makeDurableFolder(disk, this.#folder);
    await mapLimited(
      erasures,
      FILES_AT_ONCE,
      (one) => fileAt(disk, this.#folder, erasureName(one)).write(unfenced(disk), one),
    );
  }
}

/** Durably lists the erased records of a partition in the folder of its copy, which no broker serves yet. */
export async function eraseFromCopy(disk: Disk, folder: string, erasures: readonly Erasure[] = []): Promise<void> {
  if (erasures.length === 0) return;
  const { logStartOffset = 0, highWatermark = Infinity } = (await readManifest(disk, folder)).value ?? {};
  const erased = joined(erasures, { firstOffset: logStartOffset, endOffset: highWatermark });
  if (erased.offsets.length > 0) await erasedFile(disk, folder).write(unfenced(disk), toReapply(erased));
}

function fileAt(disk: ReadOnlyDisk, folder: string, name: string): JsonFile<Erasure> {
  return new JsonFile<Erasure>(disk, `${folder}/${name}`, erasureSchema.parse, { hasCopy: true, isCompact: true });
}

function hashOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
