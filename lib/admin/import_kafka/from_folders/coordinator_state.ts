/** Reads `__transaction_state` and `__consumer_offsets`. */

import { isControl, isTransactional, producerId, readInt16 } from "../../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../../protocol/records/control.ts";
import type { ValueOf } from "../../../protocol/schema.ts";
import { batchesOfReplica, dataRecords, type LogReadContext } from "./kafka_log.ts";
import type { Replica } from "./log_folders.ts";
import { commitKey, commitValue, decodeRecord, transactionValue } from "./record_schemas.ts";

const PREPARE_COMMIT = 2;

/** A committed offset of a group. */
export type Commit = ValueOf<typeof commitKey> & ValueOf<typeof commitValue>;

/**
 * Returns the producers whose commit was decided, and acknowledged, but whose markers may be missing.
 * @throws {ImportError} @throws {DiskError}
 */
export async function committingProducers(readContext: LogReadContext, log: Replica): Promise<Set<number>> {
  const byKey = new Map<string, number>();
  for await (const { batch } of batchesOfReplica(readContext, log)) {
    for (const { key, value } of dataRecords(batch)) {
      if (key === null || readInt16(key, 0) !== 0) continue;
      const state = value && decodeRecord(transactionValue, readInt16(value, 0), value, 2);
      if (state?.status === PREPARE_COMMIT) byKey.set(key.toBase64(), state.producerId);
      else byKey.delete(key.toBase64());
    }
  }
  return new Set(byKey.values());
}

/** Returns the offsets that one partition of `__consumer_offsets` holds. @throws {ImportError} @throws {DiskError} */
export async function readCommits(
  readContext: LogReadContext,
  log: Replica,
  committing: ReadonlySet<number>,
): Promise<Commit[]> {
  type Change = { readonly key: string; readonly at: number; readonly commit: Commit | null };
  const latest = new Map<string, Change>();
  const pending = new Map<number, Change[]>();
  // The order of the records counts, not that of their markers.
  const apply = (change: Change) => change.at > (latest.get(change.key)?.at ?? -1) && latest.set(change.key, change);
  for await (const { batch } of batchesOfReplica(readContext, log)) {
    const producer = producerId(batch);
    if (readEndTransactionMarker(batch)?.result === "commit") pending.get(producer)?.forEach(apply);
    if (isControl(batch)) pending.delete(producer);
    for (const { offset: at, key, value } of dataRecords(batch)) {
      // The other record types describe members.
      if (key === null || !commitKey.hasVersion(readInt16(key, 0))) continue;
      const commit = value &&
        { ...decodeRecord(commitKey, 0, key, 2), ...decodeRecord(commitValue, readInt16(value, 0), value, 2) };
      const change = { key: key.subarray(2).toBase64(), at, commit };
      if (!isTransactional(batch)) apply(change);
      else if (pending.has(producer)) pending.get(producer)!.push(change);
      else pending.set(producer, [change]);
    }
  }
  for (const producer of committing) pending.get(producer)?.forEach(apply);
  return [...latest.values()].flatMap(({ commit }) => commit ?? []);
}
