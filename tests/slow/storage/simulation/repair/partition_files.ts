/** The files of the simulated partition, as the volume and the operator see and change them: without a broker. */

import { parseSegmentFileName, type SegmentName } from "../../../../../lib/partition_state.ts";
import { checkBatch, HEADER_BYTES, isControl, sizeInBytes } from "../../../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../../../lib/protocol/records/concatenate.ts";
import { readEndTransactionMarker } from "../../../../../lib/protocol/records/control.ts";
import { type BatchRecord, recordsOf } from "../../../../../lib/protocol/records/record.ts";
import { type Stub, stubSchema } from "../../../../../lib/storage/remote/stub.ts";
import { isFiller } from "../../../../../lib/storage/segment/fingerprint.ts";
import { DELETED_FOLDER, WAL_FOLDER } from "../../../../../lib/volume/layout.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import type { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import { FileNode, type FolderNode } from "../../../../support/simulation/simulated_volume.ts";

export const FOLDER = "data/t/0";

/** A batch with a valid CRC. */
export interface IntactBatch {
  readonly position: number;
  /** See `Sent.id`. */
  readonly ids: readonly number[];
}

const utf8 = new TextDecoder();

/** Returns NaN for a record of another partition. */
export function idOf({ value, headers }: BatchRecord): number {
  return Number(utf8.decode(value ?? headers[0].value!));
}

/** Finds the intact batches at any position of a file. */
export function intactBatches(bytes: Uint8Array): IntactBatch[] {
  const batches: IntactBatch[] = [];
  for (let position = 0; position + HEADER_BYTES <= bytes.length; position++) {
    if (bytes[position + 16] !== 2 || checkBatch(bytes, position) !== "whole") continue;
    const batch = bytes.subarray(position, position + sizeInBytes(bytes, position));
    const records = recordsOf(batch) as BatchRecord[];
    const markerId = () => readEndTransactionMarker(batch)!.coordinatorEpoch;
    batches.push({ position, ids: isFiller(batch, 0) ? [] : records.map(isControl(batch) ? markerId : idOf) });
    position += batch.length - 1;
  }
  return batches;
}

/** Returns undefined for a stub that the schedule has harmed. */
function parsedStub(bytes: Uint8Array): Stub | undefined {
  try {
    return stubSchema.parse(JSON.parse(utf8.decode(bytes)));
  } catch {
    return undefined;
  }
}

export class PartitionFiles {
  readonly #scanned = new WeakMap<FileNode, { readonly changes: number; readonly ids: readonly number[] }>();

  /** @param disk returns the disk since the last power failure */
  constructor(private readonly disk: () => SimulatedDisk, private readonly wallMs: () => number) {}

  /** Follows the topic while it is deleted. */
  get #folder(): FolderNode {
    const { volume } = this.disk();
    const deleted = `data/${DELETED_FOLDER}`;
    const names = () => [...(volume.find(deleted) as FolderNode).current.keys()];
    return (volume.find(FOLDER) ??
      volume.find(`${deleted}/${names().findLast((name) => name.startsWith("t-"))}/0`)) as FolderNode;
  }

  get(name: string): FileNode | undefined {
    return this.#folder.current.get(name) as FileNode | undefined;
  }

  /** Returns the names of all segments' files, except the stubs of tiered segments. */
  names(): string[] {
    return [...this.#folder.current.keys()].filter((name) => parseSegmentFileName(name) && !name.endsWith(".remote"))
      .sort();
  }

  /** Returns the .log files, by epoch and base offset. */
  logs(): (SegmentName & { readonly name: string })[] {
    return [...this.#folder.current.keys()].filter((name) => name.endsWith(".log")).sort().flatMap((name) => {
      const segment = parseSegmentFileName(name);
      return segment ? { epoch: segment.epoch, baseOffset: segment.baseOffset, name } : [];
    });
  }

  /** Returns the IDs that are intact in a file. */
  idsIn(file: FileNode): readonly number[] {
    if (this.#scanned.get(file)?.changes !== file.changes) {
      this.#scanned.set(file, { changes: file.changes, ids: intactBatches(file.bytes).flatMap(({ ids }) => ids) });
    }
    return this.#scanned.get(file)!.ids;
  }

  /** Returns the IDs that are intact in any file of records, whatever its name, unless that is a temporary file. */
  allIds(folder = this.#folder, into = new Set<number>()): Set<number> {
    for (const [name, node] of folder.current) {
      if (node.kind === "folder") this.allIds(node, into);
      else if (name.includes(".log") && !name.endsWith(".tmp")) { for (const id of this.idsIn(node)) into.add(id); }
    }
    return into;
  }

  /** Returns whether the object store has a record. Its batch may begin in one extent of a stub, and end in the next. */
  isInStore(id: number): boolean {
    const { volume } = this.disk();
    const filesIn = (folder: FolderNode): (readonly [string, FileNode])[] =>
      [...folder.current].flatMap(([name, node]) => node.kind === "folder" ? filesIn(node) : [[name, node] as const]);
    if (filesIn(volume.find("store") as FolderNode).some(([, file]) => this.idsIn(file).includes(id))) return true;
    return filesIn(this.#folder).filter(([name]) => name.endsWith(".remote")).some(([, file]) => {
      const { url = "", extents = [] } = parsedStub(file.bytes) ?? {};
      const bytes = extents.map(({ key, position, length }) =>
        (volume.find(`${new URL(url).pathname.slice(1)}/${key}`) as FileNode).bytes.subarray(
          position,
          position + length,
        )
      );
      return intactBatches(concatenate(bytes)).some(({ ids }) => ids.includes(id));
    });
  }

  remove(name: string, folder = this.#folder): void {
    this.disk().volume.unlink({ folder, name });
    this.disk().volume.settle(folder);
  }

  /** Removes a file of a write-ahead log. Returns a function that puts it back; null if there is no such file. */
  removeWalFile(random: SeededRandom): (() => void) | null {
    const folderAt = (path: string) => this.disk().volume.find(path) as FolderNode | null;
    const path = `data/${WAL_FOLDER}/${random.below(2)}`;
    const folder = folderAt(path);
    const name = random.pick([...folder?.current.keys() ?? []].filter((name) => name.endsWith(".wal")));
    if (name === undefined) return null;
    const bytes = (folder!.current.get(name) as FileNode).bytes.slice();
    this.remove(name, folder!);
    return () => this.put(name, bytes, folderAt(path)!);
  }

  /** Renames a new file into place. */
  put(name: string, bytes: Uint8Array, folder = this.#folder): void {
    const file = Object.assign(new FileNode(), { modifiedMs: this.wallMs() });
    this.overwrite(file, bytes);
    this.disk().volume.link({ folder, name }, file);
    this.disk().volume.settle(folder);
  }

  /** Changes a file in place, so that open handles and hard links see the change. */
  overwrite(file: FileNode, bytes: Uint8Array): void {
    file.write(0, bytes);
    file.truncate(bytes.length);
    file.settle(file.changes);
  }
}
