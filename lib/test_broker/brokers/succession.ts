/**
 * Clients can outlive a reset, as those of a cached Spring context do. They ignore leaders with lower epochs than they
 * know, go on with their producer IDs, and remember schema IDs. So a new cluster takes all three from a range of its own.
 */

import { type RegistryClient, restPath } from "../../admin/schemas/client.ts";
import { systemRandom } from "../../base/clock.ts";
import { generationFile } from "../../cluster/membership/generation_file.ts";
import { moveProducerIds } from "../../coordinator/transactions/producer_id_space.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { unfenced } from "../../volume/disk/json_file.ts";
import { clusterFolderOf, clusterPath } from "../../volume/layout.ts";

/** More moves of one partition than a test makes. It leaves room for two million resets. */
const EPOCHS_PER_RESET = 1000;
/** More schemas than a test registers. */
const SCHEMA_IDS_PER_RANGE = 10_000;

/** Prepares an empty data folder. Its generation stays 0, so that the fixtures' schemas keep their IDs. */
export async function succeedCluster(disk: Disk, dataFolder: string, resets: number): Promise<void> {
  await disk.makeFolder(clusterFolderOf(dataFolder));
  const generation = { number: 0, firstLeaderEpoch: resets * EPOCHS_PER_RESET, origin: null, stores: [] };
  await Promise.all([
    generationFile(disk, dataFolder).write(unfenced(disk), generation),
    moveProducerIds({ disk, random: systemRandom, folder: clusterPath(dataFolder, "producer_ids") }, resets),
  ]);
}

/** Keeps the IDs that clients' schemas have had from being given out again. */
export class SchemaRanges {
  #range = 0;
  /** Whether a client may have registered a schema in the present cluster. */
  isUsed = false;
  /** Each context has IDs of its own. */
  readonly #contexts = new Set(["."]);

  /** Notes a client's call of the registry. */
  heard(method: string, path: string): void {
    if (method === "GET") return;
    this.isUsed = true;
    const context = /(?::|%3A|\/contexts\/)(\.[\w.-]+)/i.exec(path)?.[1];
    if (context !== undefined) this.#contexts.add(context);
  }

  /** Prepares the registry of a new cluster, which has only the fixtures' schemas. */
  async skip(registry: RegistryClient): Promise<void> {
    if (this.isUsed) this.#range++;
    this.isUsed = false;
    for (const context of this.#range > 0 ? this.#contexts : []) {
      await registry.call(
        "PUT",
        restPath`/contexts/${context}/kaas/highest-id/${this.#range * SCHEMA_IDS_PER_RANGE}`,
        {},
      );
    }
  }
}
