/** Finds the offsets of all records that match a filter, in aborted and open transactions too. */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import type { Leaders } from "../../network/client/leaders.ts";
import { RecordReader } from "../../network/client/record_reader.ts";
import { partitionKey } from "../../partition_state.ts";
import { MAX_ERASED_RECORDS } from "../../storage/side_files/erased_records.ts";
import type { ErasureTarget, Matches, OffsetSearch } from "../operations/changes/erase_records.ts";
import { shortList } from "../operations/changes/plan.ts";
import type { RecordDecoder } from "../schemas/record_decoder.ts";
import { Doubt } from "./comparison.ts";
import { decodeRecord } from "./content.ts";
import { FieldSurvey } from "./field_survey.ts";
import type { RecordFilter } from "./filter.ts";

/** A small compressed batch can hold millions of headers. */
const MAX_HEADERS = 10_000;
const TOO_MANY_HEADERS = new Doubt(`it has more than ${MAX_HEADERS} headers`);

interface RecordSearch {
  readonly filter: RecordFilter;
  readonly decoder: RecordDecoder;
  onProgress?(text: string, fraction: number): void;
}

/** Returns a search that reads each partition from its `start` to its present end. */
export function searchFor(search: RecordSearch): OffsetSearch {
  return (leaders, keys) => matchingOffsets(leaders, keys, search);
}

async function matchingOffsets(
  leaders: Leaders,
  keys: readonly ErasureTarget[],
  { filter, decoder, onProgress }: RecordSearch,
): Promise<Matches> {
  const reader = new RecordReader(leaders, "read_uncommitted", undefined, MAX_HEADERS + 1);
  await reader.assign(keys.map(({ topic, partition, start }) => ({ topic, partition, offset: start })), "start", "end");
  const offsets = new Map(keys.map((key): [string, number[]] => [partitionKey(key), []]));
  const total = reader.remaining;
  const survey = new FieldSurvey(filter);
  let matches = 0;
  let count = 0;
  let first = "";
  while (!reader.isDone) {
    for (const record of await reader.poll()) {
      const isCut = record.headers.length > MAX_HEADERS;
      const verdict = isCut ? TOO_MANY_HEADERS : survey.judge(record.topic, await decodeRecord(record, decoder));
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
  for (const { topic, text, isMisled } of survey.gaps()) {
    // With a misspelled name, `value.customer != "c42"` is true of every record.
    if (isMisled) keys.filter((key) => key.topic === topic).forEach((key) => offsets.set(partitionKey(key), []));
    const sequel = isMisled
      ? "so nothing there counts as a match"
      : "so the name is wrong, or all such records are gone";
    reasons.push(`${text}, ${sequel}`);
  }
  return { offsets, gaps: { undecodedRecords: count, reasons: shortList(reasons) } };
}
