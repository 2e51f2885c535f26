/**
 * ListOffsets (0–11): offsets by timestamp, and the start and end offsets of partitions.
 *
 * Versions: 0 returns a list of offsets; 1 one offset and its timestamp; 2 adds isolation levels; 4 leader epochs; 7
 * the max timestamp (KIP-734); 8 the earliest local offset (KIP-405); 9 the latest tiered offset (KIP-1005); 10 a
 * timeout; 11 the earliest offset pending upload.
 */
import { ErrorCode } from "../../../base/errors.ts";
import type { Int64 } from "../../../base/int64.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import { partitionKey } from "../../../partition_state.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../protocol/messages/list_offsets.ts";
import { NO_TIMESTAMP } from "../../../protocol/records/batch.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { unlessQueueFull } from "../../partitions/batch_thread.ts";
import type { ReadableLog } from "../../partitions/readable_partition.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { checkLeaderEpoch, notLeaderError } from "../shared/leader_hint.ts";
import { type Broker, readablePartition } from "../shared/served_broker.ts";

type ListOffsetsRequest = ValueOf<typeof listOffsetsRequest>;
type ListOffsetsResponse = InputOf<typeof listOffsetsResponse>;
type PartitionRequest = ListOffsetsRequest["topics"][number]["partitions"][number];
type PartitionResponse = ListOffsetsResponse["topics"][number]["partitions"][number];

/** Sentinel timestamps that select a position in the log. */
const SpecialTimestamp = {
  latest: -1,
  earliest: -2,
  maxTimestamp: -3,
  earliestLocal: -4,
  latestTiered: -5,
  earliestPendingUpload: -6,
} as const;
const READ_COMMITTED = 1;

interface Found {
  readonly offset: number;
  readonly timestamp: Int64;
  readonly leaderEpoch: number;
}

export function listOffsetsHandler(broker: Broker): CheckingHandler<ListOffsetsRequest, ListOffsetsResponse> {
  return {
    request: listOffsetsRequest,
    response: listOffsetsResponse,
    waitsForEarlier: true,
    async handle(request, context, access) {
      const repeated = repeatedPartitions(request);
      const topics: ListOffsetsResponse["topics"][number][] = [];
      for (const { name, partitions } of request.topics) {
        const answers: PartitionResponse[] = [];
        const denial = access.check("Describe", "topic", name);
        for (const requested of partitions) {
          if (denial || repeated.has(partitionKey({ topic: name, partition: requested.partitionIndex }))) {
            answers.push(refusal(requested, denial || ErrorCode.INVALID_REQUEST));
          } else {
            answers.push(await answer(broker, request, context, name, requested));
          }
        }
        if (answers.length > 0 || denial) topics.push({ name, partitions: answers });
      }
      return { throttleTimeMs: 0, topics };
    },
  };
}

async function answer(
  broker: Broker,
  { isolationLevel }: ListOffsetsRequest,
  { apiVersion }: RequestContext,
  topic: string,
  requested: PartitionRequest,
): Promise<PartitionResponse> {
  if (requested.timestamp < lowestTimestamp(apiVersion)) return refusal(requested, ErrorCode.UNSUPPORTED_VERSION);
  const partition = readablePartition(broker, topic, requested.partitionIndex);
  if (partition === undefined) return refusal(requested, notLeaderError(broker, topic, requested.partitionIndex));
  const refused = checkLeaderEpoch(partition, requested.currentLeaderEpoch);
  if (refused !== ErrorCode.NONE) return refusal(requested, refused);
  const log = await partition.log();
  if (typeof log === "number") return refusal(requested, log);
  // Never report a stale end offset: some clients reset a committed offset that is beyond it.
  if (partition.mayBeBehind && requested.timestamp !== SpecialTimestamp.earliest) {
    return refusal(requested, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  }
  const end = isolationLevel === READ_COMMITTED ? log.lastStableOffset : log.highWatermark;
  const search = unlessQueueFull(find(log, requested.timestamp, end), () => ErrorCode.LEADER_NOT_AVAILABLE);
  const found = await search.catch((error) => {
    if (!(error instanceof DiskError)) throw error;
    if (partition.state === "closed" || error.kind === "closed") {
      return notLeaderError(broker, topic, requested.partitionIndex);
    }
    broker.logger.warn("lookup by time failed", { topic, partition: requested.partitionIndex, error: String(error) });
    return ErrorCode.KAFKA_STORAGE_ERROR;
  });
  if (typeof found === "number") return refusal(requested, found);
  if (apiVersion === 0) {
    return { ...refusal(requested, ErrorCode.NONE), oldStyleOffsets: oldStyle(log, requested, found) };
  }
  return { ...refusal(requested, ErrorCode.NONE), ...found };
}

/** Returns the lowest sentinel timestamp that a version supports. */
function lowestTimestamp(apiVersion: number): number {
  if (apiVersion >= 11) return SpecialTimestamp.earliestPendingUpload;
  if (apiVersion >= 9) return SpecialTimestamp.latestTiered;
  if (apiVersion >= 8) return SpecialTimestamp.earliestLocal;
  if (apiVersion >= 7) return SpecialTimestamp.maxTimestamp;
  return SpecialTimestamp.earliest;
}

/** @param end the high watermark or last stable offset, depending on the isolation level */
async function find(log: ReadableLog, timestamp: Int64, end: number): Promise<Found | ErrorCode> {
  switch (timestamp) {
    case SpecialTimestamp.latest:
      // As in Kafka, report the current epoch even if the last stable offset lies in an earlier epoch.
      return { ...at(log, log.highWatermark), offset: end };
    case SpecialTimestamp.earliest:
      return at(log, log.logStartOffset);
    case SpecialTimestamp.earliestLocal:
      return at(log, log.localStartOffset ?? log.logStartOffset);
    case SpecialTimestamp.latestTiered:
      return (log.tieredEndOffset ?? 0) > log.logStartOffset ? at(log, log.tieredEndOffset! - 1) : nothing;
    case SpecialTimestamp.earliestPendingUpload:
      return typeof log.tieredEndOffset === "number" ? at(log, log.tieredEndOffset) : nothing;
    case SpecialTimestamp.maxTimestamp:
      // If no record has a timestamp, the first one counts as the newest.
      return within(end, await log.maxTimestamp() ?? await log.offsetForTimestamp(NO_TIMESTAMP));
    default:
      return within(end, await log.offsetForTimestamp(timestamp));
  }
}

const nothing: Found = { offset: -1, timestamp: -1, leaderEpoch: -1 };

function at(log: ReadableLog, offset: number): Found {
  return { offset, timestamp: -1, leaderEpoch: log.epochAt(offset) };
}

function within(end: number, found: Found | ErrorCode | null): Found | ErrorCode {
  if (typeof found === "number") return found;
  return found === null || found.offset >= end ? nothing : found;
}

/** Returns the offsets for version 0: high watermark and segment base offsets up to the target, newest first. */
function oldStyle(log: ReadableLog, { timestamp, maxNumOffsets }: PartitionRequest, found: Found): number[] {
  const starts = log.segmentBaseOffsets();
  const ends = [...new Set([log.highWatermark, ...starts.toReversed()])].filter((at) => at <= log.highWatermark);
  if (timestamp === SpecialTimestamp.latest) return ends.slice(0, maxNumOffsets);
  if (timestamp === SpecialTimestamp.earliest) return [log.logStartOffset].slice(0, maxNumOffsets);
  return ends.filter((offset) => found.offset === -1 || offset <= found.offset).slice(0, maxNumOffsets);
}

function refusal({ partitionIndex }: PartitionRequest, errorCode: ErrorCode): PartitionResponse {
  return { partitionIndex, errorCode, oldStyleOffsets: [], timestamp: -1, offset: -1, leaderEpoch: -1 };
}

/** Returns the partitions that are listed more than once. Kafka rejects them. */
function repeatedPartitions({ topics }: ListOffsetsRequest): ReadonlySet<string> {
  const seen = new Set<string>();
  const repeated = new Set<string>();
  for (const { name, partitions } of topics) {
    for (const { partitionIndex } of partitions) {
      const key = partitionKey({ topic: name, partition: partitionIndex });
      if (seen.has(key)) repeated.add(key);
      seen.add(key);
    }
  }
  return repeated;
}
