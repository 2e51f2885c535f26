/** The operations for placement, for trying changes, for erasing, and for the schema registry. */

import * as z from "zod";
import { declare, flag, index, list, nothing, onCluster, onTopic, rows, text, topicPartition } from "./declaration.ts";

const number = z.number();
const string = z.string();
const boolean = z.boolean();
const policy = z.enum(["count", "load"]);
const beforeAndAfter = z.tuple([number, number]);
const resources = list(z.strictObject({ type: z.int(), name: text })).default([]);
const values = z.array(string.nullable());
/** As in CreateAcls. */
const acls = list(z.strictObject({
  resourceType: z.int(),
  resourceName: text,
  patternType: z.int(),
  principal: text,
  host: text,
  operation: z.int(),
  permissionType: z.int(),
})).default([]);

export const administration = {
  DrainBroker: declare({
    input: {
      nodeId: index,
      /** `try` is like `status`, but refuses what `start` would. */
      action: z.enum(["start", "cancel", "status", "try"]),
      partitionTimeoutMs: number.nonnegative().optional(),
    },
    /** The partitions and coordinator shards that the broker leads. Both move in the same way. */
    output: z.object({
      /** Whether a drain was in effect before the call. */
      wasOrdered: boolean,
      /** By `TOPIC/PARTITION`, partitions first. */
      names: z.array(string),
      partitionCount: number,
      /** The names that the broker has been asked to close. */
      moving: z.array(string),
    }),
    needs: () => [onCluster("Alter")],
    changes: ({ action }) => action === "start" || action === "cancel",
  }),

  Rebalance: declare({
    /** By default, the policy stays. `release` forgets the leaders that were chosen by hand. */
    input: { by: policy.optional(), release: flag, dryRun: flag },
    output: z.object({
      by: policy,
      /** The moves of partitions and shards that are in progress, and those yet to start. */
      moves: rows({ partition: string, from: string, to: string, bytesPerSecond: number }),
      /** The key is part of the output of `--json`. */
      shares: rows({ broker: string, partitions: beforeAndAfter, bytesPerSecond: beforeAndAfter }),
      /** Whether the controller already follows the policy. */
      isObeyed: boolean,
      /** Whether the last requested rebalance has ended. Topics may have changed since, so that `moves` is not empty. */
      isFinished: boolean,
    }),
    needs: () => [onCluster("Alter")],
    changes: ({ dryRun }) => !dryRun,
  }),

  /** Says who could undo a change of ACLs or users. */
  TryAccessChange: declare({
    input: { added: acls, removed: acls, deletedUser: text.optional(), createdUser: text.optional() },
    output: z.object({
      callerMayUndo: boolean,
      /** If the caller could not: a user with a password who could, from the caller's address. */
      otherAdministrator: string.nullable(),
      /** Whether `super.users` has the created user. */
      isSuperUser: boolean,
    }),
    needs: () => [{ ...onCluster("Alter"), isStrict: true }],
  }),

  /** Says which values a broker would apply after a change. */
  TrySettingsChange: declare({
    input: {
      altered: resources,
      /** Null removes a value. The limit is more than there are settings. */
      changes: list(z.strictObject({ name: text, value: string.nullable() }), 1000).default([]),
      /** Topics, or the broker that is asked. For that, a topic's setting stands for its default. */
      described: resources,
      /** Commands ask for a handful. The answer has this many values twice for each topic. */
      settings: list(text, 16),
    },
    /** Lacks what does not exist. The values are in the order of `settings`. */
    output: rows({ name: string, before: values, after: values }),
    needs: nothing,
  }),

  /** To a partition's leader. It also completes earlier erasures that were interrupted, so `offsets` may be empty. */
  EraseRecords: declare({
    input: {
      ...topicPartition,
      offsets: list(z.int()),
      /** Whether to remove the bytes of the records below the log start offset too. */
      includesDeleted: flag,
      validateOnly: flag,
    },
    output: z.object({
      /** Ascending: those that had a record, and in a compacted topic the older records of the same keys. */
      offsets: z.array(number),
      /** The names of the `.cut-<number>` files that go, because they may have the records. */
      cutFiles: z.array(string),
    }),
    // The answer shows which offsets have records, and which of them share a key.
    needs: ({ topic, offsets }) => [onTopic("Delete", topic), ...offsets.length > 0 ? [onTopic("Read", topic)] : []],
    isLong: true,
    isErasure: true,
    destroys: ({ topic, offsets, validateOnly }) =>
      offsets.length > 0 && !validateOnly && { what: `records of ${topic}`, topic },
  }),

  /** To every broker, afterwards: empties its write-ahead logs, and puts the lists of erased records into the backup. */
  FinishErasure: declare({
    input: { topic: text },
    output: z.null(),
    needs: ({ topic }) => [onTopic("Delete", topic)],
    isLong: true,
    isErasure: true,
  }),

  /** Carries a call of the schema registry's REST API, whose owner checks the caller's rights. The path has the query. */
  CallRegistry: declare({
    input: { method: text, path: string, body: string.default("") },
    output: z.object({ status: number, body: string }),
    needs: nothing,
  }),
};
