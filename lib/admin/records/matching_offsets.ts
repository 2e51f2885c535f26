/** Finds the offsets of all records that match a filter, in aborted and open transactions too. */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { Leaders } from "../../network/client/leaders.ts";
import { RecordReader } from "../../network/client/record_reader.ts";
import { partitionKey } from "../../partition_state.ts";
import { MAX_ERASED_RECORDS } from "../../protocol/messages/erase_records.ts";
import type { RecordDecoder } from "../schemas/record_decoder.ts";
import { decodeRecord } from "./content.ts";
import type { RecordFilter } from "./filter.ts";

/** A small compressed batch can hold millions of headers. */
const MAX_HEADERS = 10_000;

export interface RecordSearch {
  readonly isMatch: RecordFilter;
  readonly decoder: RecordDecoder;
  onProgress?(text: string, fraction: number): void;
}

/** The records that did not match, but might if they could be decoded. */
export interface Undecoded {
  readonly count: number;
  /** Where the first is, and what is wrong with it. */
  readonly first: string;
}

export interface Matches {
  /** Ascending, by partition key. */
  readonly offsets: ReadonlyMap<string, number[]>;
  readonly undecoded: Undecoded | null;
}

/** Reads each partition from its `start` to its present end. @throws {CommandFailure | KafkaError} */
export async function matchingOffsets(
  leaders: Leaders,
  keys: readonly (TopicPartition & { readonly start?: number | undefined })[],
  { isMatch, decoder, onProgress }: RecordSearch,
): Promise<Matches> {
  const reader = new RecordReader(leaders, "read_uncommitted", undefined, MAX_HEADERS + 1);
  await reader.assign(keys.map(({ topic, partition, start }) => ({ topic, partition, offset: start })), "start", "end");
  const offsets = new Map(keys.map((key): [string, number[]] => [partitionKey(key), []]));
  const total = reader.remaining;
  let matches = 0;
  let count = 0;
  let first = "";
  while (!reader.isDone) {
    for (const record of await reader.poll()) {
      const decoded = await decodeRecord(record, decoder);
      if (isMatch(decoded)) {
        matches++;
        if (offsets.get(partitionKey(record))!.push(record.offset) <= MAX_ERASED_RECORDS) continue;
        throw new CommandFailure(
          `more than ${MAX_ERASED_RECORDS} records of ${partitionKey(record)} match, which is the most that a ` +
            "partition can list as erased; nothing was erased",
        );
      }
      const problem = decoded.value?.problem ?? decoded.key?.problem ??
        (record.headers.length > MAX_HEADERS ? `it has more than ${MAX_HEADERS} headers` : undefined);
      if (problem !== undefined && count++ === 0) {
        first = `${partitionKey(record)}, offset ${record.offset}: ${problem}`;
      }
    }
    onProgress?.(`searching: ${counted(matches, "record")} found`, 1 - reader.remaining / total);
  }
  return { offsets, undecoded: count === 0 ? null : { count, first } };
}
