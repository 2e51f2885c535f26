/** What a read_committed consumer gets from a partition. */

import assert from "node:assert/strict";
import { batchesOf, type FetchedPartition, fetchedValues } from "../brokers/wire_broker.ts";
import { baseOffset, isControl, isTransactional, nextOffset, producerId } from "../../../lib/protocol/records/batch.ts";

/** Reads from offset 0 to the end. Fails if a transaction is open. */
export async function committedValues(fetch: (offset: number) => Promise<FetchedPartition>): Promise<string[]> {
  const values: string[] = [];
  for (let offset = 0;;) {
    const { errorCode, records, abortedTransactions, lastStableOffset, highWatermark } = await fetch(offset);
    assert.deepEqual([errorCode, lastStableOffset], [0, highWatermark]);
    if (offset === highWatermark) return values;
    let aborted = abortedTransactions ?? [];
    assert.ok(records?.length, `nothing at offset ${offset}`);
    for (const batch of batchesOf(records)) {
      const covers = (one: typeof aborted[number]) =>
        one.producerId === producerId(batch) && one.firstOffset <= baseOffset(batch);
      if (isControl(batch)) aborted = aborted.filter((one) => !covers(one));
      else if (!isTransactional(batch) || !aborted.some(covers)) values.push(...fetchedValues(batch).map(String));
      offset = nextOffset(batch);
    }
  }
}
