/**
 * Producer ids: unique for ever on one volume, and below 2⁵³, so that they are exact as numbers.
 *
 * A broker with a node id up to 8190 owns the ids (node id + 1) · 2⁴⁰ + counter. All other brokers share the ids from
 * 2³⁹ to 2⁴⁰ and claim a range of them at a time, by exclusively creating `range-<n>`.
 *
 * Ids are reserved in blocks. `DATA/__cluster/producer_ids/kaas-<node id>.json` holds the start of the next block, and is
 * durable before the first id of a block is used. A crash wastes the rest of a block and never repeats an id.
 *
 * A paused process may still reserve ids after a successor has taken its node id. So a block is first claimed like the
 * epoch of a lease, by exclusively creating `kaas-<node id>.json.<end of the block>`.
 *
 * The claims are in `producer_ids.claims/`. Each range also has a file in `producer_ids/`, so that either folder
 * restores the other.
 *
 * In a restored cluster, all brokers share other ids; see `lib/coordinator/transactions/producer_id_space.ts`.
 */
import * as z from "zod";
import { settleAll } from "../../base/async/settle_all.ts";
import { assert } from "../../base/errors.ts";
import { LeaseMarks } from "../../cluster/lease/lease_marks.ts";
import { brokerName } from "../../cluster/membership/broker_record.ts";
import {
  BAND_IDS,
  HALF_BAND_IDS,
  producerIdFolders,
  type ProducerIdSpace,
  readProducerIdSpace,
} from "../../coordinator/transactions/producer_id_space.ts";
import { createClaim } from "../../volume/disk/claim.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";

const BLOCK_IDS = 1000;
const RANGE_IDS = 1000 * BLOCK_IDS;

const fileSchema = z.looseObject({ nextBlock: z.int().nonnegative() });

/** Allocates producer ids for one broker. */
export class ProducerIds {
  /** Added to the counter; 0 for a broker that uses the shared ids. */
  #base: number;
  #next = 0;
  #blockEnd = 0;
  #reserving: Promise<void> | null = null;

  constructor(private readonly disk: Disk, private readonly folder: string, private readonly nodeId: number) {
    const base = (nodeId + 1) * BAND_IDS;
    this.#base = Number.isSafeInteger(base) ? base : 0;
  }

  /**
   * Returns an id that is never returned again, by any broker.
   * @throws {DiskError} if a block cannot be reserved
   */
  async next(): Promise<number> {
    while (this.#next === this.#blockEnd) {
      this.#reserving ??= this.#reserve().finally(() => this.#reserving = null);
      await this.#reserving;
    }
    return this.#base + this.#next++;
  }

  get #claimsFolder(): string {
    return producerIdFolders(this.folder)[1];
  }

  async #reserve(): Promise<void> {
    const path = `${this.folder}/${brokerName(this.nodeId)}.json`;
    await settleAll([this.folder, this.#claimsFolder].map((folder) => makeDurableFolder(this.disk, folder)));
    const file = new JsonFile(this.disk, path, fileSchema.parse);
    const content = await file.read();
    const found = content.value;
    const claims = new LeaseMarks(this.disk, `${this.#claimsFolder}/${brokerName(this.nodeId)}.json`);
    // Without any record of its own ids, a broker takes shared ones from then on.
    const isUnknown = content.kind === "damaged" && this.#blockEnd === 0 && await claims.highestEpoch() === 0;
    const space = await readProducerIdSpace(this.disk, this.folder);
    let first: number;
    do {
      first = Math.max(found?.nextBlock ?? space.skippedIds, this.#blockEnd, await claims.highestEpoch());
      if (isUnknown || space.isRestored || first > HALF_BAND_IDS) this.#base = 0;
      const isInsideRange = first > space.firstSharedId && (first - space.firstSharedId) % RANGE_IDS !== 0;
      if (this.#base === 0 && !isInsideRange) first = await this.#claimRange(space);
    } while (!await claims.claim(first + BLOCK_IDS) || await claims.isChallenged(first + BLOCK_IDS));
    await file.write(unfenced(this.disk), { ...found, nextBlock: first + BLOCK_IDS });
    await this.disk.syncFolder(this.#claimsFolder);
    await claims.removeBelow(first + BLOCK_IDS);
    this.#next = first;
    this.#blockEnd = first + BLOCK_IDS;
  }

  /** Claims a range of the shared ids and returns its first id. The claim is durable when it resolves. */
  async #claimRange({ firstSharedId, skippedIds }: ProducerIdSpace): Promise<number> {
    const { disk, folder } = this;
    // A stale listing only costs more attempts.
    const claimed = (await disk.list(folder)).filter(({ name }) => name.startsWith("range-")).length;
    for (let range = skippedIds / RANGE_IDS + claimed;; range++) {
      const first = firstSharedId + range * RANGE_IDS;
      assert(first % BAND_IDS + RANGE_IDS < BAND_IDS, "the shared producer ids are exhausted");
      if (!await createMarker(disk, `${folder}/range-${range}`)) continue;
      if (!await createClaim(disk, `${this.#claimsFolder}/range-${range}`)) continue;
      await settleAll([disk.syncFolder(folder), disk.syncFolder(this.#claimsFolder)]);
      return first;
    }
  }
}
