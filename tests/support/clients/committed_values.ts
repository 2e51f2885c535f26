/** What a read_committed consumer gets from a partition. */

import assert from "node:assert/strict";
import { baseOffset, isControl, isTransactional, nextOffset, producerId } from "../../../lib/protocol/records/batch.ts";
import { batchesOf, type FetchedPartition, fetchedValues } from "../brokers/wire_broker.ts";

/** Reads from offset 0 to the end. Fails if a transaction is open. */
export async function committedValues(fetch: (offset: number) => Promise<FetchedPartition>): Promise<string[]> {
  const values: string[] = [];
  for (let offset = 0;;) {
    const fetched = await fetch(offset);
    const { errorCode, records, lastStableOffset, highWatermark } = fetched;
    assert.deepEqual([errorCode, lastStableOffset], [0, highWatermark]);
    if (offset === highWatermark) return values;
    assert.ok(records?.length, `nothing at offset ${offset}`);
    values.push(...committedBatches(fetched).flatMap(fetchedValues).map(String));
    offset = nextOffset(batchesOf(records).at(-1)!);
  }
}

/** Returns the batches of a response that are neither markers nor aborted. */
export function committedBatches({ records, abortedTransactions }: FetchedPartition): Uint8Array[] {
  let aborted = abortedTransactions ?? [];
  return batchesOf(records).filter((batch) => {
    const covers = (one: typeof aborted[number]) =>
      one.producerId === producerId(batch) && one.firstOffset <= baseOffset(batch);
    if (isControl(batch)) aborted = aborted.filter((one) => !covers(one));
    return !isControl(batch) && (!isTransactional(batch) || !aborted.some(covers));
  });
}
