/**
 * Keeps the records from another cluster's backup from being decoded with this cluster's schemas. They name their schemas
 * by ID, and both registries count from 1.
 *
 * The topic's subjects are imported under their IDs, and all other IDs of that cluster are reserved. An ID that already
 * means something else here refuses the restore if a record names it.
 */

import { readSchemas, versionsWithReferences } from "../../backup/standby/stored_schemas.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import type { Output } from "../../operations/table.ts";
import { isControl, nextOffset, sizeInBytes } from "../../protocol/records/batch.ts";
import { forEachRecord } from "../../protocol/records/record.ts";
import { RECORD_PARTS, schemaHeaderOf, splitSchemaId } from "../../registry/schema_ids.ts";
import { isSameSchema, type SchemaStore, type StoredSchema } from "../../registry/store.ts";
import type { PartitionLog } from "../../storage/partition_log.ts";
import type { Disk } from "../../volume/disk/disk.ts";

const READ_BYTES = 1 << 20;
const HEADERS = RECORD_PARTS.map(schemaHeaderOf);

export class ForeignSchemas {
  /** The IDs that mean something else in the backup than here. */
  readonly #clashing: ReadonlySet<number | string>;

  private constructor(private readonly theirs: SchemaStore, private readonly ours: SchemaStore) {
    // A consumer that knows no contexts gets a schema of any context for an ID.
    const clashes = ({ id }: StoredSchema) => ours.schemasWith(id).some((one) => !hasSchema(theirs, one));
    this.#clashing = new Set(theirs.schemas().filter(clashes).map(({ id }) => id));
  }

  /** @param root has the backup's cluster files @throws {DiskError} @throws {DamagedFileError} */
  static async read(disk: Disk, root: string, dataFolder: string): Promise<ForeignSchemas> {
    return new ForeignSchemas(await readSchemas(disk, root), await readSchemas(disk, dataFolder));
  }

  /** Whether only the topic's records can tell that they are safe here. */
  get mayClash(): boolean {
    return this.#clashing.size > 0;
  }

  /** Returns what this registry lacks for a topic, with the subjects of its new name. @throws {CommandFailure} */
  lacking(topic: string, newName: string): Output<"RestoreTopic">["schemas"] {
    const { theirs, ours } = this;
    const suffixes = new Map(RECORD_PARTS.map((part) => [`${topic}-${part}`, `-${part}`]));
    const own = [...suffixes.keys()].flatMap((subject) => theirs.versionsOf(subject));
    const all = versionsWithReferences(theirs, own.filter(({ schema }) => !hasSchema(ours, schema)));
    for (const { id } of all) this.#refuseIfClashing(topic, id);
    // A reference names its subject, which must then keep its name.
    const referenced = new Set(all.flatMap(({ references = [] }) => references.map(({ subject }) => subject)));
    const renamed = (subject: string) =>
      suffixes.has(subject) && !referenced.has(subject) ? newName + suffixes.get(subject) : subject;
    const unreserved = theirs.schemas().filter(({ context, id }) => id >= ours.nextId(context));
    return {
      versions: all.map((one) => ({ ...one, subject: renamed(one.subject) })),
      highestIds: Array.from(Map.groupBy(unreserved, ({ context }) => context), ([context, some]) => ({
        context,
        id: some.reduce((highest, { id }) => Math.max(highest, id), 0),
      })),
    };
  }

  /** Reads a whole log. @throws {CommandFailure} if a record names an ID that means something else here */
  async requireNoClashIn(topic: string, log: PartitionLog): Promise<void> {
    for (let offset = log.logStartOffset; offset < log.highWatermark;) {
      const read = await log.read({ offset, maxBytes: READ_BYTES, minOneBatch: true, limit: "highWatermark" });
      if (read.kind !== "batches") throw new CommandFailure(`the schema IDs of ${topic} cannot be read at ${offset}`);
      if (read.bytes.length === 0) return;
      for (let rest = read.bytes; rest.length > 0; rest = rest.subarray(sizeInBytes(rest))) {
        offset = nextOffset(rest);
        if (isControl(rest)) continue;
        forEachRecord(rest, ({ key, value, headers }) => {
          for (
            const bytes of [key, value, ...headers.filter((one) => HEADERS.includes(one.key)).map((one) => one.value)]
          ) {
            this.#refuseIfClashing(topic, bytes && splitSchemaId(bytes)?.id);
          }
        });
      }
    }
  }

  #refuseIfClashing(topic: string, id: number | string | null | undefined): void {
    if (!this.#clashing.has(id ?? "")) return;
    throw new CommandFailure(
      `${topic} uses schema ID ${id}, which means another schema in this cluster, so its records would be decoded wrongly: ` +
        "restore it in a cluster without schemas, or with those of the backup",
    );
  }
}

function hasSchema(store: SchemaStore, schema: StoredSchema): boolean {
  const found = store.schemaAt(schema.context, schema.id);
  return found !== undefined && (found.guid === schema.guid || isSameSchema(found, schema));
}
