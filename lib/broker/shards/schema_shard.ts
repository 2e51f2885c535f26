/**
 * The journal of the schema registry, on the broker that owns it. The journal is read on first use and created by the
 * first change, so that neither a start nor a takeover waits for schemas.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { SCHEMA_ID_JUMP } from "../../cluster/membership/generation_file.ts";
import { hasSchemaJournal } from "../../cluster/membership/shard_layout.ts";
import { Journal, type JournalOptions } from "../../storage/journal/journal.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { OwnedShards, type OwnedShardsOptions } from "./owned_shards.ts";

/** Has shard 0 while this broker owns the registry. */
export class SchemaShards extends OwnedShards<SchemaShard, never> {
  constructor(options: OwnedShardsOptions, dataFolder: string) {
    super(options, {
      absent: new SchemaShard(dataFolder, null, Promise.resolve()),
      shardOf: () => 0,
      create: (journal, ready) => new SchemaShard(dataFolder, journal, ready, options.lostFiles),
    });
  }
}

/** The ownership of the journal under one epoch. */
export class SchemaShard {
  /** Null until {@link open} has found or created the journal. */
  journal: Journal | null = null;
  readonly #opening = new Mutex();

  /** @param options null if another broker is the owner @param loaded resolves when the previous ownership has ended */
  constructor(
    private readonly dataFolder: string,
    private options: JournalOptions | null,
    readonly loaded: Promise<void>,
    private readonly lostFiles?: Set<string>,
  ) {}

  get availability(): ErrorCode {
    return this.options === null || this.journal?.failure ? ErrorCode.NOT_COORDINATOR : ErrorCode.NONE;
  }

  list(): never[] {
    return [];
  }

  /** Takes the journal over, if it exists or `creates` is set. @throws {DiskError} @throws {KafkaError} */
  open({ creates }: { readonly creates: boolean }): Promise<void> {
    return this.#opening.run(async () => {
      await this.loaded;
      const { options } = this;
      if (options === null || this.journal !== null) return;
      const { disk, folder } = options;
      if (!await hasSchemaJournal(disk, this.dataFolder) && !creates) return;
      await makeDurableFolder(disk, folderOf(folder));
      const { entrySkippingIds } = await import("../../registry/store.ts");
      const journal = await Journal.open({
        ...options,
        // The lost entries may have held IDs that were handed out.
        entryAfterLoss: (salvaged) => entrySkippingIds(salvaged, SCHEMA_ID_JUMP),
      }).catch((error) => {
        // A new epoch also interrupts transactions, so it is requested only where nothing else helps.
        if (error instanceof KafkaError && error.code === ErrorCode.NOT_COORDINATOR) options.onFailure?.();
        throw error;
      });
      this.journal = journal;
      this.lostFiles?.delete(folder);
    });
  }

  stop(): Promise<void> {
    this.options = null;
    return this.#opening.run(() => this.journal?.close());
  }
}
