/** Finds the offsets of all records that match a filter, in aborted and open transactions too. */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";
import { MAX_ERASED_RECORDS } from "../../storage/side_files/erased_records.ts";
import type { ErasureTarget, Matches } from "../operations/changes/erase_records.ts";
import { shortList } from "../operations/changes/plan.ts";
import type { RecordDecoder } from "../schemas/record_decoder.ts";
import { type Criteria, Selection } from "./selection.ts";

interface RecordSearch extends Pick<Criteria, "from" | "filter"> {
  readonly decoder: RecordDecoder;
  onProgress?(text: string, fraction: number): void;
}

/** Reads each partition up to its present end. @throws {CommandFailure | KafkaError} */
export async function matchingOffsets(
  client: ClusterClient,
  keys: readonly ErasureTarget[],
  { decoder, onProgress, ...criteria }: RecordSearch,
): Promise<Matches> {
  const selection = new Selection(client, decoder, { ...criteria, topics: keys, includesUncommitted: true });
  const reader = selection.reader();
  await selection.assign(reader, keys);
  const offsets = new Map(keys.map((key): [string, number[]] => [partitionKey(key), []]));
  const total = reader.remaining;
  let matches = 0;
  let count = 0;
  let first = "";
  while (!reader.isDone) {
    for (const record of await reader.poll()) {
      const { verdict } = await selection.judge(record);
      if (verdict === true) {
        matches++;
        if (offsets.get(partitionKey(record))!.push(record.offset) <= MAX_ERASED_RECORDS) continue;
        throw new CommandFailure(
          `more than ${MAX_ERASED_RECORDS} records of ${partitionKey(record)} match, which is the most that a ` +
            "partition can list as erased; nothing was erased",
        );
      }
      if (verdict && count++ === 0) first = `${partitionKey(record)}, offset ${record.offset}: ${verdict.reason}`;
    }
    onProgress?.(`searching: ${counted(matches, "record")} found`, 1 - reader.remaining / total);
  }
  const reasons = count === 0
    ? []
    : [`${counted(count, "record")} could not be decoded or compared, and may match (${first})`];
  for (const { topic, text, isMisled } of selection.survey?.gaps() ?? []) {
    // With a misspelled name, `value.customer != "c42"` is true of every record.
    if (isMisled) keys.filter((key) => key.topic === topic).forEach((key) => offsets.set(partitionKey(key), []));
    const sequel = isMisled
      ? "so nothing there counts as a match"
      : "so the name is wrong, or all such records are gone";
    reasons.push(`${text}, ${sequel}`);
  }
  return { offsets, gaps: { undecodedRecords: count, reasons: shortList(reasons) } };
}
