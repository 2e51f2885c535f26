/**
 * Keeps the producer IDs in imported batches apart from the IDs that this cluster hands out, which begin at 2³⁹.
 *
 * A published log has forgotten the source's producers, but a broker that has lost the producer snapshot reads them from
 * the batches again. Apache Kafka counts its IDs from 0, so they can stay. Another kaas has the same IDs as this cluster,
 * so those are moved below 2³⁹, a block at a time.
 */

import { HALF_BAND_IDS } from "../../../coordinator/transactions/producer_id_space.ts";

/** IDs from here on are remapped. That includes the IDs that a kaas source has remapped in imports of its own. */
const FIRST_MOVED_ID = HALF_BAND_IDS / 2;
const BLOCK_IDS = 1024;

/** The mapping for one topic. */
export class ProducerIdMap {
  readonly #indexes: Map<number, number>;

  /** @param blocks the source's blocks in the order in which they were met. This list grows, and must be saved */
  constructor(readonly blocks: number[]) {
    this.#indexes = new Map(blocks.map((block, index) => [block, index]));
  }

  /** Returns the ID that a producer of the source has in the copy. */
  imported(sourceId: number): number {
    if (sourceId < FIRST_MOVED_ID) return sourceId;
    const block = Math.floor(sourceId / BLOCK_IDS);
    if (!this.#indexes.has(block)) this.#indexes.set(block, this.blocks.push(block) - 1);
    return FIRST_MOVED_ID + this.#indexes.get(block)! * BLOCK_IDS + sourceId % BLOCK_IDS;
  }

  /** The inverse of {@link imported}. */
  atSource(importedId: number): number {
    if (importedId < FIRST_MOVED_ID) return importedId;
    const index = Math.floor((importedId - FIRST_MOVED_ID) / BLOCK_IDS);
    return this.blocks[index] * BLOCK_IDS + importedId % BLOCK_IDS;
  }
}
