/** The operations for snapshots, deleted topics, backups and imports. */

import * as z from "zod";
import { always, declare, flag, list, type Need, nothing, onCluster, onTopic, rows, text } from "./declaration.ts";

const number = z.number();
const string = z.string();
const boolean = z.boolean();
const strings = z.array(string);
const ranges = rows({ firstOffset: number, endOffset: number });
const administers = (): Need[] => [onCluster("Alter")];

const snapshot = {
  id: string,
  name: string.nullable(),
  kind: string,
  takenMs: number,
  isOfCluster: boolean,
  topics: strings,
  bytes: number,
};
/** The records that partitions had lost before they were copied. */
const holes = rows({ topic: string, partition: number, offsets: ranges });
const deletedTopic = { topic: text, topicId: z.guid() };

/** `configs` are settings for the topic that comes back, over its former ones. */
const copy = {
  topic: text,
  newName: text,
  configs: list(z.strictObject({ name: text, value: string })).default([]),
};
/**
 * By partition, where the replaced topic ended when its records were counted; null for one that was offline. Any later
 * record refuses the change. Default: the ends when the change begins.
 */
export const endOffsets = list(z.int().nonnegative().nullable()).optional();
const rewind = {
  /** -1 for all records. */
  timeMs: number.default(-1),
  /** Whether the copy gives up the records that its source has lost. */
  acceptsLosses: flag,
  validateOnly: flag,
  /** Whether to replace the topic that has the new name. */
  replaces: flag,
  endOffsets,
  /** The groups whose offsets are copied. A restore takes all. */
  groups: list(text, 1000).default([]),
};
/** `liftedFrom` is the value that would have deleted records; null unless the limit was lifted. */
const retention = rows({
  name: z.enum(["retention.ms", "retention.bytes"]),
  value: string,
  liftedFrom: string.nullable(),
});
/** By partition, the records that a live topic keeps if a copy replaces it. Empty if no topic would be replaced. */
const kept = rows({
  offsets: ranges,
  /** False if the copy may have more, whose history is unknown. */
  isExact: boolean,
  /** The transactions that are open in the copy, and are aborted there. */
  aborted: rows({ producerId: number, firstOffset: number }),
});
/** What a trial finds out about the topic that is to be replaced. */
const replacement = {
  kept,
  replaced: z.object({
    /** By partition; null for one that is offline. `isWritten` says that a producer has added records. */
    extents: z.array(z.object({ start: number, end: number, isWritten: boolean }).nullable()),
    /** Whether it can be undeleted afterwards. */
    isKept: boolean,
  }).optional(),
  /** The groups that must stop first, and the number of further ones, which the caller may not describe. */
  activeGroups: strings,
  hiddenGroupCount: number.optional(),
};

const backup = { id: string, takenMs: number, bytes: number };
/** What a restore would lack; see `Omissions`. */
const omissions = {
  gaps: rows({
    topic: string,
    partition: number,
    firstOffset: number,
    endOffset: number.nullable(),
    cause: z.enum(["damaged", "lost", "offline", "unreadable", "unhealed", "vanished", "uploading", "remote"]),
  }),
  lostJournals: strings,
  lostChanges: string.optional(),
};

function toDelete(topic: string): Need {
  return { ...onTopic("Delete", topic), orOnCluster: true };
}

function toCreate(topic: string, configs: readonly unknown[]): Need[] {
  const creation: Need = { ...onTopic("Create", topic), orOnCluster: true };
  return configs.length > 0 ? [creation, onTopic("AlterConfigs", topic)] : [creation];
}

/** A copy writes records to `newName`. Under another name they come under other ACLs, so a copy also reads them. */
function toCopy({ topic, newName, configs }: z.output<z.ZodObject<typeof copy>>): Need[] {
  const reading = topic === newName ? [] : [onTopic("Read", topic)];
  return [...toCreate(newName, configs), onTopic("Write", newName), ...reading];
}

/** Copied offsets are new commits. */
function toCommit({ newName, groups }: { newName: string; groups: readonly string[] }): Need[] {
  const onGroups = groups.map((name): Need => ({ operation: "Read", type: "group", name }));
  return groups.length > 0 ? [onTopic("Read", newName), ...onGroups] : [];
}

function replacementOf(topic: string): { what: string; topic: string } {
  return { what: `the present topic ${topic}`, topic };
}

export const recovery = {
  /** Oldest first. */
  ListSnapshots: declare({ input: {}, output: rows(snapshot), needs: () => [onCluster("Describe")] }),

  CreateSnapshot: declare({
    input: {
      name: text.nullable(),
      /** Names and `prefix*` patterns; null for the whole cluster. */
      topics: list(text).nullable(),
    },
    output: z.object({ ...snapshot, heldMs: number, holes }),
    needs: administers,
    changes: always,
  }),

  DeleteSnapshot: declare({
    input: { id: text },
    output: z.object({ id: string }),
    needs: administers,
    destroys: ({ id }) => ({ what: `snapshot ${id}` }),
  }),

  /** Those that can be undeleted, oldest first. */
  ListDeletedTopics: declare({
    input: {},
    output: rows({
      name: string,
      topicId: string,
      partitionCount: number,
      deletedMs: number,
      expiresMs: number,
      /** Null if it was not recorded. */
      deletedBy: string.nullable(),
      /** Those in its segments. Measured only if several have the name; otherwise -1. */
      bytes: number,
    }),
    needs: nothing,
  }),

  /** Finds the topics on the volume that may have records of this one, which is their *original*. */
  FindCopies: declare({
    input: { topic: text },
    output: rows({
      place: z.enum(["snapshot", "deleted", "live"]),
      name: string,
      /** That of the snapshot, or else of the topic. */
      id: string,
      relation: z.enum(["source", "clone", "dead letters"]),
      /** Whether a client can get records from it that were erased from the original. */
      servesErased: boolean,
      /** Whether it may have records that the original lacks, so that no search of that has seen them. */
      hasUnsearched: boolean,
      /** When it is gone at the latest. Null if it does not expire. */
      goneByMs: number.nullable(),
    }),
    needs: ({ topic }) => [onTopic("Describe", topic)],
    isLong: true,
  }),

  /** Says whether that deleted topic was still there. */
  PurgeTopic: declare({
    input: deletedTopic,
    output: boolean,
    needs: ({ topic }) => [toDelete(topic)],
    destroys: ({ topic }) => ({ what: `the deleted topic ${topic}` }),
  }),

  /** Says which records `newName` would keep if the deleted topic replaced it. */
  TryUndelete: declare({
    input: { ...deletedTopic, newName: text, endOffsets },
    output: z.object(replacement),
    needs: ({ topic, newName }) => [onTopic("Describe", topic), onTopic("Describe", newName)],
    isLong: true,
  }),

  UndeleteTopic: declare({
    /** With `replaces`, a topic that has the new name is deleted. */
    input: { ...copy, ...deletedTopic, replaces: flag, endOffsets },
    /** `leftGroupCount` counts the groups whose offsets did not get the new name, because the caller may not commit them. */
    output: z.object({ topic: string, topicId: string, partitions: number, retention, leftGroupCount: number }),
    // Under its own name, an undelete only undoes a deletion: the topic gets no record that it did not have.
    needs: (input) => [
      toDelete(input.topic),
      ...input.topic === input.newName ? toCreate(input.topic, input.configs) : toCopy(input),
      ...input.replaces ? [toDelete(input.newName)] : [],
    ],
    changes: always,
    destroys: ({ newName, replaces }) => replaces && replacementOf(newName),
  }),

  /** A clone that has the name of its source is a restore. With `replaces`, it deletes the topic that has that name. */
  CloneTopic: declare({
    input: {
      ...copy,
      ...rewind,
      /** An ID or a name. By default the first snapshot after `timeMs`, or else the topic itself. */
      snapshot: text.nullable().default(null),
    },
    output: z.object({
      topic: string,
      /** Null if nothing was done. No retention limit is lifted then. */
      topicId: string.nullable(),
      /** Null if the records come from the topic itself. */
      snapshot: string.nullable(),
      /** A snapshot from before the chosen time that has older records, which were deleted since; or null. */
      olderRecordsIn: string.nullable(),
      retention,
      /** `presentEndOffset` is that of the topic to be replaced. */
      partitions: rows({
        partition: number,
        startOffset: number,
        endOffset: number,
        presentEndOffset: number.nullable(),
      }),
      ...replacement,
      holes,
      offsets: rows({ groupId: string, partition: number, offset: number, metadata: string }),
      /** The share groups whose state goes along. */
      shareGroups: strings,
    }),
    // A clone takes a snapshot, which briefly holds all coordinators, or reads records that may have been deleted since.
    needs: (input) => [
      ...administers(),
      ...toCopy(input),
      ...input.topic === input.newName ? [toDelete(input.topic)] : [],
      ...toCommit(input),
    ],
    isLong: true,
    changes: ({ validateOnly }) => !validateOnly,
    destroys: ({ newName, replaces, validateOnly }) => replaces && !validateOnly && replacementOf(newName),
  }),

  /** Publishes topics that an import has prepared on the volume; see `lib/backup/prepared_topic.ts`. */
  ImportTopics: declare({
    input: { topics: list(text) },
    output: z.null(),
    needs: ({ topics }) => [
      ...administers(),
      ...topics.flatMap((topic) => toCopy({ topic, newName: topic, configs: [] })),
    ],
    changes: always,
  }),

  DescribeBackup: declare({
    /** With `assesses`, the repository is checked now. Otherwise the answer has only what the cluster knows already. */
    input: { assesses: flag },
    output: z.object({
      /** The cluster's repository; null without `backup.url`. */
      url: string.nullable(),
      intervalMs: number,
      /** Since the object store was last up to date; null without a backup. */
      ageMs: number.nullable(),
      /** Oldest first. */
      backups: rows(backup),
      /** Texts for people. */
      running: strings,
      problems: strings,
      /** The other repositories that the cluster still needs. */
      neededUrls: strings,
      /** The URLs of other clusters' pins in the repository. */
      pins: strings,
      /** How long deleted records stay in the object store, at most; -1 if that is not known. */
      erasureMs: number,
      /** The repositories that the cluster has come from. It deletes nothing there. */
      formerUrls: strings,
      /** How far the assessment has gone, for people. */
      notes: strings,
    }),
    needs: () => [onCluster("Describe")],
  }),

  RunBackup: declare({
    input: { acceptsLosses: flag },
    /** `problems` say what cannot be read back. */
    output: z.object({ ...backup, uploadedBytes: number, problems: strings }),
    needs: administers,
    changes: always,
    destroys: ({ acceptsLosses }) => acceptsLosses && { what: "what the volume has lost" },
  }),

  VerifyBackup: declare({
    /** An ID, or null for the latest. */
    input: { backup: text.nullable() },
    /** See `VerifiedStore`. `unreadableStubs` are the remote segments on the volume whose records cannot be read. */
    output: z.object({
      url: string,
      id: string.nullable(),
      takenMs: number.nullable(),
      isComplete: boolean,
      losses: rows({ key: string, problem: string, paths: strings }),
      ...omissions,
      verdict: strings,
      unreadableStubs: strings,
    }),
    needs: administers,
    isLong: true,
  }),

  RestoreTopic: declare({
    input: {
      ...copy,
      ...rewind,
      /** A repository, or a URL above it; null for the cluster's own. */
      url: text.nullable(),
      /** Whether the search for `earlierTopicMs` reads all incremental backups, which can take long. */
      searchesAll: flag,
      /** An ID, or null for the latest backup that has the topic. */
      backup: text.nullable(),
    },
    /** See `RestoreReport`. */
    output: z.object({
      url: string,
      id: string,
      increments: number,
      takenMs: number,
      lacks: z.object(omissions),
      unreadBytes: number,
      clusterId: string,
      topics: rows({ topic: string, partitions: number, retention }),
      pinProblem: string.nullable(),
      ...replacement,
      /** The last time at which the backup has an earlier topic of that name; null if it has none. */
      earlierTopicMs: number.nullable(),
      /** What the registry needs before the topic can come from another cluster's backup: versions, and reserved IDs. */
      schemas: z.object({
        versions: z.array(z.looseObject({ subject: string, version: number, id: number, schema: string })),
        highestIds: rows({ context: string, id: number }),
      }),
      /** Those of the named groups that had offsets. */
      groups: strings,
    }),
    needs: (input) => [
      ...administers(),
      ...toCopy(input),
      ...toCommit(input),
      ...input.replaces ? [toDelete(input.newName)] : [],
    ],
    isLong: true,
    changes: ({ validateOnly }) => !validateOnly,
    destroys: ({ newName, replaces, validateOnly }) => replaces && !validateOnly && replacementOf(newName),
  }),
};
