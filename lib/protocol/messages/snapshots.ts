/** The APIs between brokers for snapshots, incremental backups and topics that come back. */

import {
  array,
  bool,
  bytes,
  float64,
  int16,
  int32,
  int64,
  int64Exact,
  message,
  type Shape,
  string,
  struct,
  uuid,
  type ValueOf,
} from "../schema.ts";

function request<S extends Shape>(apiKey: number, name: string, shape: S) {
  return message({ name: `${name}Request`, apiKey, type: "request", versions: "0", flexible: "0+" }, shape);
}

function response<S extends Shape>(apiKey: number, name: string, shape: S) {
  const outcome = { errorCode: int16().default(0), errorMessage: string().nullable().default(null) };
  return message(
    { name: `${name}Response`, apiKey, type: "response", versions: "0", flexible: "0+" },
    { ...outcome, ...shape },
  );
}

/** Between brokers; see `lib/broker/backup/snapshots/snapshot_participant.ts`. */
export const snapshotStepRequest = request(918, "SnapshotStep", {
  step: string(),
  id: string().default(""),
  topics: array(string()).nullable().default(null),
  rolls: bool().default(false),
  /** Whether a partition that cannot be saved is left out. */
  skipsOffline: bool().default(true),
  /** These two are for the step `heal`. For `measure` and `sealed`, `suspects` are the confirmed end offsets. */
  suspects: array(struct({ topic: string(), partition: int32(), offset: int64() })).default([]),
  acceptsLosses: bool().default(false),
  /** For the step `cut`: a `CutWindow`, or 0 to hold until the step `release`. */
  fromMs: float64().default(0),
  untilMs: float64().default(0),
  /** For the step `save`: the keys of the partitions to leave out. */
  unchanged: array(string()).default([]),
});
export const snapshotStepResponse = response(918, "SnapshotStep", {
  /** For the step `clock`. */
  monotonicMs: float64(),
  /** The partitions and shards that were cut. */
  cuts: array(struct({ key: string(), version: string() })),
  heldMs: float64(),
  bytes: int64(),
});

const logPosition = {
  key: string(),
  startOffset: int64(),
  endOffset: int64(),
  epoch: int32(),
  sharesVersion: string(),
};

/**
 * One step of an incremental backup, between brokers; see `lib/broker/backup/increments/increment_participant.ts`. The
 * comments in the request and the response name the step that uses the fields below them.
 */
export const incrementStepRequest = request(928, "IncrementStep", {
  step: string(),
  id: string().default(""),
  // cut. Without a window, the broker cuts at once.
  fromMs: float64().default(0),
  untilMs: float64().default(0),
  takesAll: bool().default(false),
  knownJournals: array(struct({ path: string(), version: string() })).default([]),
  // save. Each index is that of the entries.
  repository: string().default(""),
  key: string().default(""),
  maxInlineBytes: int32().default(0),
  logs: array(struct({ key: string(), index: int32(), fromOffset: int64(), fromEpoch: int32(), savesShares: bool() }))
    .default([]),
  journals: array(struct({ path: string(), index: int32() })).default([]),
  // confirm
  leftOut: array(string()).default([]),
});
export const incrementStepResponse = response(928, "IncrementStep", {
  // cut
  checksum: int64(),
  /** See `CommitBarrier`. */
  frozenFor: int32(),
  logs: array(struct(logPosition)),
  journals: array(struct({ path: string(), version: string(), isWhole: bool() })),
  // cut and save
  gaps: array(struct({ key: string(), cause: string() })),
  // save
  laterStarts: array(struct({ index: int32(), startOffset: int64() })),
  parts: array(struct({ key: string(), length: int32(), crc: int64() })),
  inline: bytes(),
});

export const EMPTY_INCREMENT_REPLY: ValueOf<typeof incrementStepResponse> = {
  errorCode: 0,
  errorMessage: null,
  checksum: 0,
  frozenFor: 0,
  logs: [],
  journals: [],
  gaps: [],
  laterStarts: [],
  parts: [],
  inline: new Uint8Array(0),
};

/** Between brokers: commits a restored topic's offsets for one shard's groups, unless they already have some. */
export const restoreOffsetsRequest = request(919, "RestoreOffsets", {
  shard: int32(),
  topic: string(),
  topicId: uuid(),
  offsets: array(struct({ groupId: string(), partition: int32(), offset: int64Exact(), metadata: string() })),
  /** The share groups that have state in the topic's partitions. */
  shareGroups: array(string()),
});
export const restoreOffsetsResponse = response(919, "RestoreOffsets", {
  /** The shard's groups that have members, and offsets for a topic of that name. */
  activeGroups: array(string()),
});

/** Between brokers; see `lib/broker/backup/snapshots/coordinator_calls.ts`. */
export const abortTransactionsRequest = request(929, "AbortTransactions", {
  shard: int32(),
  topic: string(),
  sparedTopicId: uuid(),
  /** Has no effect. */
  pauseMs: int32(),
});
export const abortTransactionsResponse = response(929, "AbortTransactions", {});
