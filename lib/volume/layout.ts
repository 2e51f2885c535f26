/**
 * The names in a data folder, and which of them backups take. `docs/internals/files.md` describes their content, and
 * `partition_state.ts` has the names in a partition's folder.
 *
 * Backups take the topics, and what {@link CLUSTER_ENTRIES} says. A path to an entry that is not in that table does not
 * compile, so new state cannot be left out of the backups by accident.
 */

/** Holds the cluster's state, in the first data folder. */
export const CLUSTER_FOLDER = "__cluster";

/** The file with a topic's id, in the topic's folder. */
export const TOPIC_ID_NAME = ".topic-id.json";

// The other names beside the topics describe this volume or unfinished work, and are not backed up.
// No topic name contains an @ or a space.

/** Holds the topics that are being created, or await removal. */
export const DELETED_FOLDER = ".deleted";
/** Holds the write-ahead logs. Backups take their records from the partitions. */
export const WAL_FOLDER = ".wal@kaas";
/** Holds the snapshots. The name has a suffix because several file systems use `.snapshots` themselves. */
export const SNAPSHOTS_FOLDER = ".snapshots@kaas";
/** Holds the hidden folders that another cluster has left. It is not reserved, so kaas never removes it. */
export const FORMER_FOLDER = "former@kaas";
/** Holds the copies that an import from a running cluster has not published yet. */
export const IMPORT_FOLDER = ".import@kaas";
/** The checkpoint file of a topic that is being imported. While it exists, the topic's name is reserved. */
export const COPY_NAME = "copy.json";
/** Holds all files of a standby. */
export const STANDBY_FOLDER = ".standby@kaas";
/** Holds the records of incremental backups, below the root of a restore. */
export const TAILS_FOLDER = ".tails@kaas";
/** A ballast file is named by this prefix and its broker's node id; see `isolation/ballast.ts`. */
export const BALLAST_PREFIX = ".ballast@";
/** A file named by this prefix and a topic's id records a replacement; see `lib/cluster/topics/replacement_files.ts`. */
export const REPLACEMENT_PREFIX = ".replacement@kaas-";
/** Names the temporary entry that advances the timestamp of any folder on NFS; see `disk/nfs_timestamps.ts`. */
export const TOUCH_NAME = "touch@kaas";
/** Identifies an additional data folder. */
export const FOLDER_IDENTITY = ".kaas-folder.json";
/** A folder that exists while an import writes the data folder. */
export const UNFINISHED_IMPORT = "unfinished import";
/** A folder that exists while a restore writes the data folder. */
export const UNFINISHED_RESTORE = "unfinished restore";

/** One of these is the first entry that kaas makes in a home folder, and no additional data folder has any. */
export const HOME_NAMES: readonly string[] = [
  CLUSTER_FOLDER,
  STANDBY_FOLDER,
  IMPORT_FOLDER,
  UNFINISHED_IMPORT,
  UNFINISHED_RESTORE,
];

/** Returns whether only kaas gives this name to an entry of a data folder. */
export function isReservedName(name: string): boolean {
  return HOME_NAMES.includes(name) || name === DELETED_FOLDER || name === FOLDER_IDENTITY ||
    name.startsWith(BALLAST_PREFIX) || /^\..+@kaas/.test(name);
}

/** What snapshots and backups do with an entry of the cluster folder. */
type BackupRule =
  /** Not backed up: the entry describes running processes or this volume, or a restore recreates it. */
  | { readonly backup: "none" }
  /** The file is copied, and so is its `.copy`. */
  | { readonly backup: "file" }
  /** The files that match `files` are copied. Incremental backups copy them only if `isInIncrements` is true. */
  | { readonly backup: "folder"; readonly files: RegExp; readonly isInIncrements: boolean }
  /** The journal of each shard is taken from the shard's coordinator. */
  | { readonly backup: "journals" }
  /** The file is generated from the running broker's settings. */
  | { readonly backup: "generated" };

const CLUSTER_ENTRIES = {
  "acls.json": { backup: "file" },
  "balance.json": { backup: "file" },
  "credentials.json": { backup: "file" },
  "generation.json": { backup: "file" },
  "tokens.json": { backup: "file" },
  "inherited.json": { backup: "generated" },
  "configs": { backup: "folder", files: /^[^.]/, isInIncrements: true },
  // Not in incremental backups: a restored cluster uses a new range of producer IDs, and drops the reserved blocks.
  "producer_ids": { backup: "folder", files: /^[^.]/, isInIncrements: false },
  "secure": { backup: "folder", files: /^ca\.(pem|crt)$/, isInIncrements: true },
  // A witness records that a state file has existed. With the witness, a restored cluster also notices a lost file.
  "witnesses": { backup: "folder", files: /^[^.].*\.json$/, isInIncrements: true },
  "groups": { backup: "journals" },
  "schemas": { backup: "journals" },
  "transactions": { backup: "journals" },
  "addresses.json": { backup: "none" },
  "assignment.json": { backup: "none" },
  "assignment-delta.json": { backup: "none" },
  "backup": { backup: "none" },
  "brokers": { backup: "none" },
  "changes": { backup: "none" },
  "cluster.json": { backup: "none" },
  "confirmations": { backup: "none" },
  "controller.lease": { backup: "none" },
  "controllers": { backup: "none" },
  "drains": { backup: "none" },
  // A restore needs the erasures that came after its backup, so a repository keeps them apart from its backups.
  "erasures": { backup: "none" },
  "folders.json": { backup: "none" },
  // A name prefix: the file `format-3` announces format version 3.
  "format-": { backup: "none" },
  "id": { backup: "none" },
  "loads": { backup: "none" },
  "producer_ids.claims": { backup: "none" },
  // Whoever reads a backup must not be able to log in to the live cluster. A restored cluster makes its own secret.
  "secret.json": { backup: "none" },
  "statefulset.json": { backup: "none" },
  "voters": { backup: "none" },
} as const satisfies Record<string, BackupRule>;

/** The CA of `--secure`, below the cluster folder. With its key, anybody can pose as the cluster's broker or client. */
export const CA_FILES: readonly string[] = ["/secure/ca.pem", "/secure/ca.crt"];

/** The name of a file or folder in the cluster folder. */
export type ClusterEntry = keyof typeof CLUSTER_ENTRIES;

const RULES = new Map<string, BackupRule>(Object.entries(CLUSTER_ENTRIES));

export function clusterFolderOf(dataFolder: string): string {
  return `${dataFolder}/${CLUSTER_FOLDER}`;
}

/** Returns the folder that has a folder for each topic of an import. */
export function importedTopicsFolder(dataFolder: string): string {
  return `${dataFolder}/${IMPORT_FOLDER}/topics`;
}

/** Returns the path of an entry, given the data folder. */
export function clusterPath(dataFolder: string, entry: ClusterEntry): string {
  return entryPath(clusterFolderOf(dataFolder), entry);
}

/** Returns the path of an entry, given the cluster folder. */
export function entryPath(clusterFolder: string, entry: ClusterEntry): string {
  return `${clusterFolder}/${entry}`;
}

/** `snapshot` covers base backups too, since they are made from snapshots. `increment` is an incremental backup. */
export type BackupKind = "snapshot" | "increment";

/** Returns the folders from which files are copied, relative to the data folder. */
export function copiedFolders(kind: BackupKind): string[] {
  const names = RULES.keys().filter((name) => copiedFilesIn(name, kind) !== null);
  return [CLUSTER_FOLDER, ...names.map((name) => `${CLUSTER_FOLDER}/${name}`)];
}

/**
 * Returns whether this kind of backup copies a file. False for every path outside the cluster folder.
 * @param path relative to the data folder
 */
export function isCopied(path: string, kind: BackupKind): boolean {
  const [top, entry = "", file, ...deeper] = path.split("/");
  if (top !== CLUSTER_FOLDER || deeper.length > 0) return false;
  if (file === undefined) return RULES.get(entry.replace(/\.copy$/, ""))?.backup === "file";
  return copiedFilesIn(entry, kind)?.test(file) ?? false;
}

/** Returns the files of the cluster folder that no restore writes, even from the backup of a release that took them. */
export function unrestoredNames(): string[] {
  return [...RULES].filter(([, { backup }]) => backup === "none").flatMap(([name]) => [name, `${name}.copy`]);
}

/** Returns the entries that hold journals. */
export function journalEntries(): string[] {
  return [...RULES].filter(([, { backup }]) => backup === "journals").map(([name]) => name);
}

function copiedFilesIn(entry: string, kind: BackupKind): RegExp | null {
  const rule = RULES.get(entry);
  return rule?.backup === "folder" && (kind === "snapshot" || rule.isInIncrements) ? rule.files : null;
}
