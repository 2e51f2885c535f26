/** The APIs of kaas for snapshots, deleted topics and backups. Times are in ms since 1970. */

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
  ZERO_UUID,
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

/** Long work continues after its response. The client chooses the id, so a repeated request starts nothing. */
const job = { jobId: uuid() };

/** Waits briefly for the end of a job of the same principal on this broker. The error is the job's. */
export const describeJobRequest = request(910, "DescribeJob", job);
export const describeJobResponse = response(910, "DescribeJob", {
  progress: string(),
  /** JSON; null while the job runs. */
  result: bytes().nullable(),
});

export const listSnapshotsRequest = request(911, "ListSnapshots", {});
export const listSnapshotsResponse = response(911, "ListSnapshots", {
  /** Oldest first. */
  snapshots: array(struct({
    id: string(),
    name: string().nullable(),
    kind: string(),
    takenMs: int64(),
    isOfCluster: bool(),
    topics: array(string()),
    bytes: int64(),
  })),
});

export const createSnapshotRequest = request(912, "CreateSnapshot", {
  ...job,
  name: string().nullable(),
  /** Names and `prefix*` patterns; null for the whole cluster. */
  topics: array(string()).nullable(),
});
export const createSnapshotResponse = response(912, "CreateSnapshot", {});

/** `snapshot` is an id or a name. */
export const deleteSnapshotRequest = request(913, "DeleteSnapshot", { ...job, snapshot: string() });
export const deleteSnapshotResponse = response(913, "DeleteSnapshot", {});

export const listDeletedTopicsRequest = request(914, "ListDeletedTopics", {});
export const listDeletedTopicsResponse = response(914, "ListDeletedTopics", {
  /** Oldest first. */
  topics: array(
    struct({
      name: string(),
      topicId: uuid(),
      partitionCount: int32(),
      deletedMs: int64(),
      expiresMs: int64(),
      /** Null if it was not recorded. */
      deletedBy: string().nullable(0).default(null).tagged(0, 0),
      /** Those in its segments. Measured only if several have the name; otherwise -1. */
      bytes: int64().default(-1).tagged(1, 0),
      /** The names of the topics that its records were cloned from. */
      origins: array(string()).tagged(2, 0),
    }),
  ),
  /** The live topics that have such origins. The consoles of the previous release make their receipts from these. */
  clones: array(struct({ name: string(), origins: array(string()) })).tagged(0, 0),
});

/** Compares a topic with its copies on the volume; see `lib/broker/backup/snapshots/topic_copies.ts`. */
export const findCopiesRequest = request(925, "FindCopies", { ...job, topic: string() });
export const findCopiesResponse = response(925, "FindCopies", {});

/** Settings for a topic that comes back, over its former settings. */
const configs = array(struct({ name: string(), value: string() })).default([]);

/** Without an id, the request means every deleted topic of that name. */
const deletedTopic = { topic: string(), topicId: uuid().default(ZERO_UUID) };

export const purgeTopicRequest = request(915, "PurgeTopic", { ...job, ...deletedTopic });
export const purgeTopicResponse = response(915, "PurgeTopic", {});

export const undeleteTopicRequest = request(916, "UndeleteTopic", {
  ...job,
  ...deletedTopic,
  newName: string(),
  /** Whether a topic that has the new name is deleted. */
  replaces: bool().default(false),
  configs,
});
export const undeleteTopicResponse = response(916, "UndeleteTopic", {});

/** Says which records `newName` would keep if the deleted topic replaced it. Changes nothing. */
export const tryUndeleteRequest = request(926, "TryUndelete", { ...job, ...deletedTopic, newName: string() });
export const tryUndeleteResponse = response(926, "TryUndelete", {});

/** A clone that has the name of its source replaces it: that is a restore. */
export const cloneTopicRequest = request(917, "CloneTopic", {
  ...job,
  topic: string(),
  newName: string(),
  /** An id or a name. By default the first snapshot after `timeMs`, or else the topic itself. */
  snapshot: string().nullable().default(null),
  /** -1 for all records. */
  timeMs: int64().default(-1),
  /** The groups whose offsets are copied. A restore takes all. */
  groups: array(string()),
  validateOnly: bool().default(false),
  configs,
  /** Whether the copy gives up the records that its source had lost. */
  acceptsLosses: bool().default(false).tagged(0, 0),
});
export const cloneTopicResponse = response(917, "CloneTopic", {});

/** Between brokers; see `lib/broker/backup/snapshots/snapshot_participant.ts`. */
export const snapshotStepRequest = request(918, "SnapshotStep", {
  step: string(),
  id: string().default(""),
  topics: array(string()).nullable().default(null),
  rolls: bool().default(false),
  /** Whether a partition that cannot be saved is left out. */
  skipsOffline: bool().default(true),
  /** These two are for the step `heal`. */
  suspects: array(struct({ topic: string(), partition: int32(), offset: int64() })).default([]),
  acceptsLosses: bool().default(false),
  /** For the step `cut`: a `CutWindow`, or 0 to hold until the step `release`. For `pause`, `untilMs` is a duration. */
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
  pauseMs: int32(),
});
export const abortTransactionsResponse = response(929, "AbortTransactions", {});

export const describeBackupRequest = request(920, "DescribeBackup", {
  /** Whether to assess the repository now. Otherwise the reply has only what the cluster knows already. */
  assesses: bool().default(false),
});
export const describeBackupResponse = response(920, "DescribeBackup", {
  /** The cluster's repository; null without `backup.url`. */
  url: string().nullable(),
  intervalMs: int64(),
  /** Since the object store was last up to date; -1 without a backup. */
  ageMs: int64(),
  /** Oldest first. */
  backups: array(struct({ id: string(), takenMs: int64(), bytes: int64() })),
  /** Texts for people. */
  running: array(string()),
  problems: array(string()),
  /** The other repositories that the cluster still needs. */
  neededUrls: array(string()).default([]),
  /** The URLs of other clusters' pins in the repository. */
  pins: array(string()).default([]),
  /** How long deleted records stay in the object store, at most. */
  erasureMs: int64().default(-1),
  /** The repositories that the cluster has come from. It deletes nothing there. */
  formerUrls: array(string()).default([]),
  /** How far the assessment has gone, for people. */
  notes: array(string()).default([]),
});

export const runBackupRequest = request(921, "RunBackup", { ...job, acceptsLosses: bool() });
export const runBackupResponse = response(921, "RunBackup", {});

/** `backup` is an id, or null for the latest. */
export const verifyBackupRequest = request(922, "VerifyBackup", { ...job, backup: string().nullable() });
export const verifyBackupResponse = response(922, "VerifyBackup", {});

export const restoreTopicRequest = request(923, "RestoreTopic", {
  ...job,
  /** A repository, or a URL above it; null for the cluster's own. */
  url: string().nullable(),
  /** An id, or null for the latest backup that has the topic. */
  backup: string().nullable(),
  topic: string(),
  newName: string(),
  configs,
  acceptsLosses: bool().default(false),
  /** Whether to replace the topic that has the new name. */
  replaces: bool().default(false),
  validateOnly: bool().default(false),
  /** -1 for the last moment at which the topic existed. */
  timeMs: int64().default(-1),
});
export const restoreTopicResponse = response(923, "RestoreTopic", {});

/** Publishes topics that an import has prepared on the volume; see `lib/backup/prepared_topic.ts`. */
export const importTopicsRequest = request(924, "ImportTopics", { ...job, topics: array(string()) });
export const importTopicsResponse = response(924, "ImportTopics", {});
