/**
 * The two APIs of kaas behind `kaas erase` and `kaas delete-records`. Both are safe to repeat, and answer within seconds:
 * while `isDone` is false, the work goes on, and the client sends the same request again.
 */

import { array, bool, int16, int32, int64, message, string } from "../schema.ts";

/** The most records that a partition lists as erased. Those that retention has passed do not count. */
export const MAX_ERASED_RECORDS = 1_000_000;

const outcome = { errorCode: int16().default(0), errorMessage: string().nullable().default(null), isDone: bool() };
const erase = { apiKey: 907, versions: "0", flexible: "0+" } as const;
const finish = { apiKey: 908, versions: "0", flexible: "0+" } as const;

/** To a partition's leader. It also completes earlier erasures that were interrupted, so `offsets` may be empty. */
export const eraseRecordsRequest = message(
  { name: "EraseRecordsRequest", type: "request", ...erase },
  {
    topic: string(),
    partition: int32(),
    offsets: array(int64()),
    /** Whether to remove the bytes of the records below the log start offset too. */
    includesDeleted: bool().default(false),
    validateOnly: bool().default(false),
  },
);

export const eraseRecordsResponse = message(
  { name: "EraseRecordsResponse", type: "response", ...erase },
  {
    ...outcome,
    /** Ascending: those that had a record, and in a compacted topic the older records of the same keys. */
    offsets: array(int64()),
    /** The names of the `.cut-<number>` files that go, because they may have the records. */
    cutFiles: array(string()),
  },
);

/** To every broker, afterwards: empties its write-ahead logs, and puts the lists of erased records into the backup. */
export const finishErasureRequest = message(
  { name: "FinishErasureRequest", type: "request", ...finish },
  { topic: string() },
);

export const finishErasureResponse = message({ name: "FinishErasureResponse", type: "response", ...finish }, outcome);
