/**
 * The decision tables by which an examination judges a segment. In a pattern, each column is 1, 0, or _ for either. For any
 * facts, exactly one row fits.
 */

export interface DecisionTable<Fact extends string, Label extends string> {
  readonly columns: readonly Fact[];
  readonly rows: Readonly<Record<Label, string>>;
}

/** Whether it is known where the last segment of a log has ended. */
export const END_TABLE = {
  columns: [
    "isWalEndLost", // damage to the write-ahead log may hide later commits
    "wasClosed", // the log was closed cleanly, at a recorded offset
    "isCutShort", // the file is missing or unreadable, or ends before what was synced
    "wasCutShort", // an earlier examination found that, and the write-ahead log cannot have been the cause
  ],
  rows: {
    "known: closed": "0 1 _ _",
    "known: complete": "0 0 0 0",
    "unknown: write-ahead log": "1 _ _ _",
    "unknown: cut short": "0 0 1 _",
    "unknown: put back": "0 0 0 1",
  },
} as const;

/** What is wrong with a segment. */
export const SEGMENT_TABLE = {
  columns: [
    "lacksOffsets", // that are neither deleted nor given up
    "isUnconfirmed", // the file has records that nothing shows to be the former ones
    "isUnreadable",
    "isLast", // of a log that no leader has open
    "isMissing",
    "isWalDamaged",
    "isOnlyEndInDoubt",
    "lacksLater", // the manifest implies a later segment
    "isShortOfWal", // the write-ahead log or its pointer knows of later offsets
  ],
  rows: {
    "intact": "0 0 0 _ _ _ _ _ _",
    "unreadable, but not needed": "0 0 1 0 _ _ _ _ _",
    "unreadable end": "0 0 1 1 _ _ _ _ _",
    "unreadable records": "1 0 1 _ _ _ _ _ _",
    "unreadable and unconfirmed": "_ 1 1 _ _ _ _ _ _",
    "unconfirmed": "_ 1 0 _ _ _ _ _ _",
    "missing": "1 0 0 _ 1 0 _ _ _",
    "missing, and write-ahead log": "1 0 0 _ 1 1 _ _ _",
    "write-ahead log": "1 0 0 _ 0 1 _ _ _",
    "end in doubt": "1 0 0 _ 0 0 1 _ _",
    "lacks later": "1 0 0 _ 0 0 0 1 _",
    "short of write-ahead log": "1 0 0 _ 0 0 0 0 1",
    "damaged": "1 0 0 _ 0 0 0 0 0",
  },
} as const;

export type SegmentVerdict = keyof typeof SEGMENT_TABLE.rows;

/** Returns the labels of the rows that fit. */
export function decide<Fact extends string, Label extends string>(
  { columns, rows }: DecisionTable<Fact, Label>,
  facts: Readonly<Record<NoInfer<Fact>, boolean>>,
): Label[] {
  const fits = (cell: string, at: number) => cell === "_" || (cell === "1") === facts[columns[at]];
  return (Object.keys(rows) as Label[]).filter((label) => rows[label].split(" ").every(fits));
}
